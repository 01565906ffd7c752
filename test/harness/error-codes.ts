/** Reduces the result of an operation to `'ok'` or an error code, so that one assertion covers success and failure. */
import { isQuorateError } from '../../client/core/quorate-error.ts';
import { QuorateError as MemberError } from '../../server/lib/quorate-error.ts';
import type { CommandOutcome } from '../../server/state/model/result.ts';

/**
 * Resolves with `'ok'` if `work` succeeds, and with the code if it rejects with a `QuorateError` of the SDK or of a
 * member. Any other error becomes its text, which a failed assertion then shows.
 */
export function codeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'ok',
    (error: unknown) => (isQuorateError(error) || error instanceof MemberError ? error.code : String(error)),
  );
}

/** Returns `'ok'` if the synchronous function `work` returns, and otherwise the code of the error that it throws. */
export function codeOfSync(work: () => unknown): string {
  try {
    work();
    return 'ok';
  } catch (error) {
    return codeOfError(error);
  }
}

/** Returns `'ok'` if the state machine accepted a command, and otherwise the code of its refusal. */
export function codeOfApplied({ outcome }: { readonly outcome: CommandOutcome }): string {
  return outcome.ok ? 'ok' : outcome.code;
}

/** Returns the `code` of an error of any class, or its `name` if the code is no string, as in an `AbortError`. */
export function codeOfError(error: unknown): string {
  const { code, name } = Object(error);
  return typeof code === 'string' ? code : String(name);
}
