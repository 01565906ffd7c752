/** The outcome of a rejected command. Every member computes the same refusal, and the command changes nothing. */
import type { ErrorCode } from '../../lib/quorate-error.ts';
import type { CommandOutcome } from './result.ts';

export type Refusal = Extract<CommandOutcome, { readonly ok: false }>;

/**
 * Creates a refusal. `detail` is a human-readable text that names the value and the limit. Do not reword the detail of
 * a session write: it is stored with the reply, and its length counts toward limits on which all releases must agree.
 */
export function refuse(code: ErrorCode, detail: string): Refusal {
  return { ok: false, code, detail };
}
