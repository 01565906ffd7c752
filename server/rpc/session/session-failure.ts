/**
 * Classifies each error code for session requests: whether the write was applied, and whether a retry can succeed. The
 * result describes one attempt. The client combines it with earlier attempts under the same sequence number.
 */
import { type Failure, Outcome } from '@quorate/proto/quorate/v1/session.js';
import type { ErrorCode, QuorateError } from '../../lib/quorate-error.js';
import { toldDetail, wireErrors } from '../call/errors.js';

/** The classification of one error code. `outcome` applies to writes; a failed read is always NOT_APPLIED. */
interface Meaning {
  readonly outcome: Outcome;
  /** True if the same request may succeed when it is resent, to this member or another. */
  readonly retryable: boolean;
}

/** A permanent failure on every member: the request is invalid, or the state machine rejected it. */
const refused: Meaning = { outcome: Outcome.NOT_APPLIED, retryable: false };
/** The request had no effect and may succeed later or on another member. */
const notTaken: Meaning = { outcome: Outcome.NOT_APPLIED, retryable: true };
const applied: Meaning = { outcome: Outcome.APPLIED, retryable: false };
const unknown: Meaning = { outcome: Outcome.UNKNOWN, retryable: true };

export const failures: Readonly<Record<ErrorCode, Meaning>> = {
  EMPTY_KEY: refused,
  VALUE_PROVIDED: refused,
  LEASE_PROVIDED: refused,
  TOO_MANY_OPS: refused,
  TXN_TOO_DEEP: refused,
  DUPLICATE_KEY: refused,
  INVALID_SORT_OPTION: refused,
  INVALID_COMPARE: refused,
  INVALID_REVISION: refused,
  NO_LEADER_KEY: refused,
  REQUEST_TOO_LARGE: refused,
  // The size of a response is known only after the write has been applied.
  RESPONSE_TOO_LARGE: applied,
  LEASE_TTL_TOO_LARGE: refused,
  INVALID_LEASE: refused,
  INVALID_SESSION: refused,
  INVALID_GRANT: refused,
  GRANT_OWNED: refused,
  GRANT_NOT_FOUND: refused,
  // Not retryable, because the session stores this result for the sequence number. A new request may succeed.
  TOO_MANY_GRANTS: refused,
  TOO_MANY_LEASES: refused,
  FENCED: refused,
  INVALID_SEQUENCE: refused,
  INVALID_FRAME: refused,
  UNSUPPORTED_VERSION: refused,
  UNIMPLEMENTED: refused,
  KEY_NOT_FOUND: refused,
  LEASE_NOT_FOUND: refused,
  LEASE_EXISTS: refused,
  LEASE_TOO_LARGE: refused,
  MEMBER_NOT_FOUND: refused,
  MEMBER_BAD_URLS: refused,
  PEER_URL_EXISTS: refused,
  NOT_ENOUGH_STARTED: refused,
  UNHEALTHY_CLUSTER: notTaken,
  MEMBER_NOT_LEARNER: refused,
  LEARNER_NOT_READY: notTaken,
  TOO_MANY_LEARNERS: refused,
  NOT_LEADER: notTaken,
  BAD_TRANSFEREE: refused,
  TRANSFER_TIMEOUT: notTaken,
  TURN_LOST: refused,
  NOT_ELECTED: refused,
  NO_ELECTED: refused,
  USER_EMPTY: refused,
  PERMISSION_DENIED: refused,
  INVALID_AUTH_TOKEN: refused,
  AUTHENTICATION_FAILED: refused,
  NO_PASSWORD_USER: refused,
  AUTH_OLD_REVISION: refused,
  AUTH_NOT_ENABLED: refused,
  ROOT_USER_NOT_FOUND: refused,
  ROOT_ROLE_NOT_GRANTED: refused,
  USER_EXISTS: refused,
  USER_NOT_FOUND: refused,
  ROLE_EMPTY: refused,
  ROLE_EXISTS: refused,
  ROLE_NOT_FOUND: refused,
  ROLE_NOT_GRANTED: refused,
  PERMISSION_NOT_GIVEN: refused,
  PERMISSION_NOT_GRANTED: refused,
  INVALID_AUTH_MANAGEMENT: refused,
  DOWNGRADE_BAD_VERSION: refused,
  DOWNGRADE_BAD_TARGET: refused,
  NO_DOWNGRADE: refused,
  TOO_MANY_WRITES: refused,
  NO_SPACE: refused,
  CORRUPT: refused,
  TOO_MANY_ALARMS: refused,
  COMPACTED: refused,
  FUTURE_REVISION: refused,
  UNKNOWN_COMMAND: refused,
  SESSION_EXPIRED: refused,
  TOO_MANY_SESSIONS: notTaken,
  SEQUENCE_GAP: notTaken,
  SEQUENCE_SETTLED: refused,
  SESSION_WINDOW_FULL: notTaken,
  REPLY_TOO_LARGE: applied,
  REPLY_TOO_OLD: applied,
  NO_LEADER: notTaken,
  LEADER_CHANGED: notTaken,
  TOO_MANY_REQUESTS: notTaken,
  PROPOSAL_DROPPED: notTaken,
  STOPPED: notTaken,
  NOT_ON_LEARNER: notTaken,
  CANCELED: notTaken,
  DEADLINE_EXCEEDED: notTaken,
  // Only reads fail with TIMEOUT. A write that times out fails with OUTCOME_UNKNOWN.
  TIMEOUT: notTaken,
  OUTCOME_UNKNOWN: unknown,
};

/** Converts an error to a Failure message. `revision` is the store's current revision, or 0 if it is irrelevant. */
export function failureOf(error: QuorateError, isWrite: boolean, revision = 0): Failure {
  const { code } = error;
  const { outcome, retryable } = failures[code];
  return {
    code,
    message: wireErrors[code].text,
    detail: toldDetail(error),
    outcome: isWrite ? outcome : Outcome.NOT_APPLIED,
    retryable,
    revision: BigInt(revision),
  };
}
