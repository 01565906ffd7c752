/**
 * Classifies each error code for session requests: whether the write was applied, and whether a retry can succeed. This
 * describes one transmission only. The client also accounts for earlier tries of the same write.
 */
import { type Failure, Outcome } from '@quorate/proto/quorate/v1/session.js';
import type { ErrorCode, QuorateError } from '../../lib/quorate-error.js';
import { displayDetail, wireErrors } from '../call/errors.js';

/** The classification of one error code. `outcome` applies to writes; a failed read is always NOT_APPLIED. */
interface Classification {
  readonly outcome: Outcome;
  /** True if the same request may succeed when it is resent, to this member or another. */
  readonly retryable: boolean;
}

/** A failure that resending cannot fix: the request is invalid, or the cluster rejected it. */
const permanent: Classification = { outcome: Outcome.NOT_APPLIED, retryable: false };
/** The request had no effect and may succeed later or on another member. */
const transient: Classification = { outcome: Outcome.NOT_APPLIED, retryable: true };
const applied: Classification = { outcome: Outcome.APPLIED, retryable: false };
const unknown: Classification = { outcome: Outcome.UNKNOWN, retryable: true };

export const failures: Readonly<Record<ErrorCode, Classification>> = {
  EMPTY_KEY: permanent,
  VALUE_PROVIDED: permanent,
  LEASE_PROVIDED: permanent,
  TOO_MANY_OPS: permanent,
  TXN_TOO_DEEP: permanent,
  DUPLICATE_KEY: permanent,
  INVALID_SORT_OPTION: permanent,
  INVALID_COMPARE: permanent,
  INVALID_REVISION: permanent,
  NO_LEADER_KEY: permanent,
  REQUEST_TOO_LARGE: permanent,
  // The size of a response is known only after the write has been applied.
  RESPONSE_TOO_LARGE: applied,
  LEASE_TTL_TOO_LARGE: permanent,
  INVALID_LEASE: permanent,
  INVALID_SESSION: permanent,
  INVALID_GRANT: permanent,
  GRANT_OWNED: permanent,
  GRANT_NOT_FOUND: permanent,
  // Not retryable: a resent write is deduplicated and gets the same stored error. A new request may succeed.
  TOO_MANY_GRANTS: permanent,
  TOO_MANY_LEASES: permanent,
  FENCED: permanent,
  INVALID_SEQUENCE: permanent,
  INVALID_FRAME: permanent,
  UNSUPPORTED_VERSION: permanent,
  UNIMPLEMENTED: permanent,
  KEY_NOT_FOUND: permanent,
  LEASE_NOT_FOUND: permanent,
  LEASE_EXISTS: permanent,
  LEASE_TOO_LARGE: permanent,
  MEMBER_NOT_FOUND: permanent,
  MEMBER_BAD_URLS: permanent,
  PEER_URL_EXISTS: permanent,
  NOT_ENOUGH_STARTED: permanent,
  UNHEALTHY_CLUSTER: transient,
  MEMBER_NOT_LEARNER: permanent,
  LEARNER_NOT_READY: transient,
  TOO_MANY_LEARNERS: permanent,
  NOT_LEADER: transient,
  BAD_TRANSFEREE: permanent,
  TRANSFER_TIMEOUT: transient,
  TURN_LOST: permanent,
  NOT_ELECTED: permanent,
  NO_ELECTED: permanent,
  USER_EMPTY: permanent,
  PERMISSION_DENIED: permanent,
  INVALID_AUTH_TOKEN: permanent,
  AUTHENTICATION_FAILED: permanent,
  NO_PASSWORD_USER: permanent,
  AUTH_OLD_REVISION: permanent,
  AUTH_NOT_ENABLED: permanent,
  ROOT_USER_NOT_FOUND: permanent,
  ROOT_ROLE_NOT_GRANTED: permanent,
  USER_EXISTS: permanent,
  USER_NOT_FOUND: permanent,
  ROLE_EMPTY: permanent,
  ROLE_EXISTS: permanent,
  ROLE_NOT_FOUND: permanent,
  ROLE_NOT_GRANTED: permanent,
  PERMISSION_NOT_GIVEN: permanent,
  PERMISSION_NOT_GRANTED: permanent,
  INVALID_AUTH_MANAGEMENT: permanent,
  DOWNGRADE_BAD_VERSION: permanent,
  DOWNGRADE_BAD_TARGET: permanent,
  NO_DOWNGRADE: permanent,
  TOO_MANY_WRITES: permanent,
  NO_SPACE: permanent,
  CORRUPT: permanent,
  TOO_MANY_ALARMS: permanent,
  COMPACTED: permanent,
  FUTURE_REVISION: permanent,
  UNKNOWN_COMMAND: permanent,
  SESSION_EXPIRED: permanent,
  TOO_MANY_SESSIONS: transient,
  SEQUENCE_GAP: transient,
  SEQUENCE_SETTLED: permanent,
  SESSION_WINDOW_FULL: transient,
  REPLY_TOO_LARGE: applied,
  REPLY_TOO_OLD: applied,
  NO_LEADER: transient,
  LEADER_CHANGED: transient,
  TOO_MANY_REQUESTS: transient,
  PROPOSAL_DROPPED: transient,
  STOPPED: transient,
  NOT_ON_LEARNER: transient,
  CANCELED: transient,
  DEADLINE_EXCEEDED: transient,
  // Only reads fail with TIMEOUT. A write that times out fails with OUTCOME_UNKNOWN.
  TIMEOUT: transient,
  OUTCOME_UNKNOWN: unknown,
};

/** Converts an error to a Failure message. `revision` is the store's current revision, or 0 if it is irrelevant. */
export function failureOf(error: QuorateError, isWrite: boolean, revision = 0): Failure {
  const { code } = error;
  const { outcome, retryable } = failures[code];
  return {
    code,
    message: wireErrors[code].text,
    detail: displayDetail(error),
    outcome: isWrite ? outcome : Outcome.NOT_APPLIED,
    retryable,
    revision: BigInt(revision),
  };
}
