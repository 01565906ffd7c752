/** Tells an outage from a refusal: it ends by itself, so a caller without a deadline waits for that. */
import type { ErrorCode } from './error-code.js';
import { isQuorateError, type QuorateError } from './quorate-error.js';

/** The cluster could not be asked, or nobody knows whether it was. */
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

export function isAway(error: unknown): error is QuorateError {
  return isQuorateError(error) && UNAVAILABLE_CODES.has(error.code);
}
