import { hasMethod, wrongType } from '../../core/argument-types.ts';
import { FENCE_NAME_BYTES_MAX } from '../../core/holder.ts';
import { type ErrorFacts, invalidArgument, QuorateError } from '../../core/quorate-error.ts';

/** The part of a held lock that fencing uses. A `Grant`, `Term` or `CronRun` satisfies it. */
export interface FencingGrant {
  readonly token: number;
  /** Throws unless the lock is certainly held now. */
  assertHeld(): void;
}

/** A lock holder's claim to an external resource. The resource rejects it if it has already seen a higher token. */
export interface Claim {
  /**
   * The name of the protected resource, 1 to 255 bytes. It may differ from the lock's name. All tokens for one name
   * must come from one exclusive lock, election or semaphore permit number. With concurrent holders, the one with the
   * higher token would get the others' writes rejected.
   */
  readonly name: string;
  /** The held lock, election term or cron run whose fencing token the resource checks. */
  readonly grant: FencingGrant;
}

/** Throws INVALID_ARGUMENT unless the name and token can be stored without loss, so that two names never collide. */
export function assertClaim(claim: Claim): void {
  if (Object(claim) !== claim) throw wrongType('a claim must be { name, grant }', claim);
  const { name, grant } = claim;
  if (typeof name !== 'string') throw wrongType('the name in the claim { name, grant } must be a string', name);
  if (!hasMethod(grant, 'assertHeld'))
    throw wrongType('the grant in the claim { name, grant } must be a held lock, with token and assertHeld()', grant);
  const bytes = Buffer.from(name);
  if (bytes.length === 0 || bytes.length > FENCE_NAME_BYTES_MAX) {
    throw invalidArgument(`the name of a fence must have 1 to ${FENCE_NAME_BYTES_MAX} bytes`);
  }
  if (name.includes('\0') || bytes.toString() !== name) {
    throw invalidArgument('the name of a fence must be valid Unicode without NUL');
  }
  if (!Number.isSafeInteger(grant.token) || grant.token <= 0) {
    throw invalidArgument('a fencing token must be a positive integer');
  }
}

const TOKENS_BEGAN_AGAIN =
  'If no newer holder exists, the tokens began again, as after a restart of `quorate dev` without --data-dir: stop all holders, and delete the stored token (SQL table fences, Redis key fence:NAME)';

/** Returns the error for a stale token, with the stored `mark` if that is known. `findStaleClaim` parses the text. */
export function fencedOff({ name, grant }: Claim, mark?: unknown): QuorateError {
  const digits = String(mark);
  const named = /^\d+$/.test(digits) ? `, ${digits}` : '';
  return new QuorateError('FENCED', {
    detail: `${name}: token ${grant.token} is stale: the resource has seen a higher token${named}. ${TOKENS_BEGAN_AGAIN}`,
  });
}

/** Returns the error for a write to the external resource that may or may not have happened. */
export function outcomeUnknown(detail: string, facts?: ErrorFacts): QuorateError {
  return new QuorateError('OUTCOME_UNKNOWN', { ...facts, detail, retryable: false });
}
