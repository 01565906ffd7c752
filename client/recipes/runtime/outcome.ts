import { isQuorateError, QuorateError } from '../../core/quorate-error.js';

/**
 * Returns the error to report for a call that may have had effects, for example because its callback has started.
 * `notApplied` would invite a retry, so such an error is copied with the outcome `unknown`. Others are returned as is.
 */
export function withUnknownOutcome(error: unknown): unknown {
  if (!isQuorateError(error) || error.outcome !== 'notApplied') return error;
  // A copy would lack the private fields of an application's subclass.
  if (error.constructor !== QuorateError) return Object.assign(error, { outcome: 'unknown' });
  const { code, message, stack, cause } = error;
  const copy = new QuorateError(code, cause === undefined ? {} : { cause });
  return Object.assign(copy, error, { message, stack, outcome: 'unknown' });
}
