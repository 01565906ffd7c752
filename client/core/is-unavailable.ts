import type { ErrorCode } from './error-code.js';
import { isQuorateError, type QuorateError } from './quorate-error.js';

/** Error codes of a temporary outage, as opposed to a rejected request. Callers without a deadline keep retrying. */
const UNAVAILABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  'DEADLINE_EXCEEDED',
  'UNAVAILABLE',
  'SESSION_EXPIRED',
  'OUTCOME_UNKNOWN',
  'NO_LEADER',
  'LEADER_CHANGED',
  'PROPOSAL_DROPPED',
  'STOPPED',
  'NOT_ON_LEARNER',
  'TIMEOUT',
  'TOO_MANY_REQUESTS',
]);

export function isUnavailable(error: unknown): error is QuorateError {
  return isQuorateError(error) && UNAVAILABLE_CODES.has(error.code);
}
