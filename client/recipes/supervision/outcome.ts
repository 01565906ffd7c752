import { originOf, withOrigin } from '../../core/error-origin.ts';
import { type ErrorFacts, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { fromCallback } from '../../calls/timeout-errors.ts';

/**
 * Returns the error to report for a call that may have had effects, because its callback has started.
 * `notApplied` would invite a retry, so such an error is copied with the outcome `unknown`. Others are returned as is.
 */
export function withUnknownOutcome(error: unknown): unknown {
  return fromCallback(asUnknown(error));
}

/** Like `withUnknownOutcome`, for an error of the call itself. */
export function asUnknown(error: unknown): unknown {
  if (!isQuorateError(error) || error.outcome !== 'notApplied') return error;
  return withFacts(error, { outcome: 'unknown' });
}

/** Returns the error to report for a call whose callback has not started, and whose request the client withdraws. */
export function asNotApplied(error: unknown): unknown {
  if (!isQuorateError(error) || error.outcome === 'notApplied') return error;
  return withFacts(error, { outcome: 'notApplied', retryable: error.retryable || error.code === 'DEADLINE_EXCEEDED' });
}

function withFacts(error: QuorateError, facts: ErrorFacts): QuorateError {
  // A copy would lack the private fields of an application's subclass.
  if (error.constructor !== QuorateError) return Object.assign(error, facts);
  const { code, message, stack, cause } = error;
  const copy = new QuorateError(code, cause === undefined ? {} : { cause });
  return withOrigin(Object.assign(copy, error, { message, stack }, facts), originOf(error));
}
