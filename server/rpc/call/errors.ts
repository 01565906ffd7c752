/**
 * Maps each Quorate error code to a gRPC status code and message. etcd clients recognize errors by their exact text, so
 * the etcd texts must never change. Quorate clients read the code from the `quorate-code` trailer, and the offending
 * value and limit from the percent-encoded `quorate-detail` trailer.
 */
import { status } from '@grpc/grpc-js';
import { Outcome } from '../../../proto/gen/quorate/v1/session.ts';
import { formatId } from '../../../common/format.ts';
import { InvariantError } from '../../../common/assert.ts';
import { QuorateError, type ErrorCode } from '../../lib/quorate-error.ts';
import type { Refusal } from '../../state/model/refusal.ts';
import { MalformedMessage } from '../framing/codec.ts';

export const codeTrailer = 'quorate-code';
export const detailTrailer = 'quorate-detail';

/** Maximum characters in an error detail. Percent-encoding can expand each character to nine bytes. */
const DETAIL_LENGTH_MAX = 1_024;

interface WireError {
  readonly status: status;
  readonly text: string;
  /** Whether a session write that fails with this error was applied. */
  readonly outcome: Outcome;
  /** True if the same session request may succeed when it is resent, to this member or another. */
  readonly retryable: boolean;
}

function errorClass(outcome: Outcome, retryable: boolean): (code: status, text: string) => WireError {
  return (code, text) => ({ status: code, text, outcome, retryable });
}

/** A failure that resending cannot fix: the request is invalid, or the cluster rejected it. */
const permanent = errorClass(Outcome.NOT_APPLIED, false);
/** The request had no effect and may succeed later or on another member. */
const transient = errorClass(Outcome.NOT_APPLIED, true);
const applied = errorClass(Outcome.APPLIED, false);
const unknown = errorClass(Outcome.UNKNOWN, true);

export const wireErrors: Readonly<Record<ErrorCode, WireError>> = {
  EMPTY_KEY: permanent(status.INVALID_ARGUMENT, 'etcdserver: key is not provided'),
  VALUE_PROVIDED: permanent(status.INVALID_ARGUMENT, 'etcdserver: value is provided'),
  LEASE_PROVIDED: permanent(status.INVALID_ARGUMENT, 'etcdserver: lease is provided'),
  TOO_MANY_OPS: permanent(status.INVALID_ARGUMENT, 'etcdserver: too many operations in txn request'),
  TXN_TOO_DEEP: permanent(status.INVALID_ARGUMENT, 'quorate: transaction is nested too deeply'),
  DUPLICATE_KEY: permanent(status.INVALID_ARGUMENT, 'etcdserver: duplicate key given in txn request'),
  INVALID_SORT_OPTION: permanent(status.INVALID_ARGUMENT, 'etcdserver: invalid sort option'),
  INVALID_COMPARE: permanent(status.INVALID_ARGUMENT, 'quorate: invalid compare'),
  INVALID_REVISION: permanent(status.INVALID_ARGUMENT, 'quorate: invalid revision'),
  NO_LEADER_KEY: permanent(status.UNKNOWN, '"leader" field must be provided'),
  REQUEST_TOO_LARGE: permanent(status.INVALID_ARGUMENT, 'etcdserver: request is too large'),
  // The size of a response is known only after the write has been applied.
  RESPONSE_TOO_LARGE: applied(status.RESOURCE_EXHAUSTED, 'quorate: response is too large'),
  LEASE_TTL_TOO_LARGE: permanent(status.OUT_OF_RANGE, 'etcdserver: too large lease TTL'),
  INVALID_LEASE: permanent(status.INVALID_ARGUMENT, 'quorate: invalid lease'),
  INVALID_GRANT: permanent(status.INVALID_ARGUMENT, 'quorate: invalid grant'),
  GRANT_OWNED: permanent(status.FAILED_PRECONDITION, 'quorate: the owner already holds or waits for the grant'),
  GRANT_NOT_FOUND: permanent(status.NOT_FOUND, 'quorate: no such grant'),
  // Not retryable: a resent write is deduplicated and gets the same stored error. A new request may succeed.
  TOO_MANY_GRANTS: permanent(status.RESOURCE_EXHAUSTED, 'quorate: too many grants'),
  FENCED: permanent(status.FAILED_PRECONDITION, 'quorate: the fencing token is stale'),
  NOT_AN_INTEGER: permanent(status.FAILED_PRECONDITION, 'quorate: the value is not an integer'),
  INTEGER_OVERFLOW: permanent(status.OUT_OF_RANGE, 'quorate: integer overflow'),
  OUT_OF_BOUNDS: permanent(status.FAILED_PRECONDITION, 'quorate: the sum is out of bounds'),
  QUEUE_FULL: permanent(status.RESOURCE_EXHAUSTED, 'quorate: the queue is full'),
  INVALID_QUEUE: permanent(status.INVALID_ARGUMENT, 'quorate: the queue operation is invalid'),
  INVALID_SESSION: permanent(status.INVALID_ARGUMENT, 'quorate: invalid session'),
  INVALID_SEQUENCE: permanent(status.INVALID_ARGUMENT, 'quorate: invalid sequence number'),
  INVALID_FRAME: permanent(status.INVALID_ARGUMENT, 'quorate: invalid frame'),
  UNSUPPORTED_VERSION: permanent(status.FAILED_PRECONDITION, 'quorate: unsupported protocol version'),
  UNIMPLEMENTED: permanent(status.UNIMPLEMENTED, 'quorate: not implemented'),
  // etcd sends INVALID_ARGUMENT here, not NOT_FOUND.
  KEY_NOT_FOUND: permanent(status.INVALID_ARGUMENT, 'etcdserver: key not found'),
  LEASE_NOT_FOUND: permanent(status.NOT_FOUND, 'etcdserver: requested lease not found'),
  LEASE_EXISTS: permanent(status.FAILED_PRECONDITION, 'etcdserver: lease already exists'),
  LEASE_TOO_LARGE: permanent(status.RESOURCE_EXHAUSTED, 'quorate: too much data is attached to one lease'),
  MEMBER_NOT_FOUND: permanent(status.NOT_FOUND, 'etcdserver: member not found'),
  MEMBER_BAD_URLS: permanent(status.INVALID_ARGUMENT, 'etcdserver: given member URLs are invalid'),
  PEER_URL_EXISTS: permanent(status.FAILED_PRECONDITION, 'etcdserver: Peer URLs already exists'),
  // etcd declares FAILED_PRECONDITION for this error, but its server sends UNKNOWN.
  NOT_ENOUGH_STARTED: permanent(
    status.UNKNOWN,
    'etcdserver: re-configuration failed due to not enough started members',
  ),
  UNHEALTHY_CLUSTER: transient(status.UNAVAILABLE, 'etcdserver: unhealthy cluster'),
  MEMBER_NOT_LEARNER: permanent(status.FAILED_PRECONDITION, 'etcdserver: can only promote a learner member'),
  LEARNER_NOT_READY: transient(
    status.FAILED_PRECONDITION,
    'etcdserver: can only promote a learner member which is in sync with leader',
  ),
  TOO_MANY_LEARNERS: permanent(status.FAILED_PRECONDITION, 'etcdserver: too many learner members in cluster'),
  NOT_LEADER: transient(status.FAILED_PRECONDITION, 'etcdserver: not leader'),
  BAD_TRANSFEREE: permanent(status.FAILED_PRECONDITION, 'etcdserver: bad leader transferee'),
  TRANSFER_TIMEOUT: transient(status.UNAVAILABLE, 'etcdserver: request timed out, leader transfer took too long'),
  // As in etcd, these three lock and election errors have the status UNKNOWN.
  TURN_LOST: permanent(status.UNKNOWN, 'mutex: session is expired'),
  NOT_ELECTED: permanent(status.UNKNOWN, 'election: not leader'),
  NO_ELECTED: permanent(status.UNKNOWN, 'election: no leader'),
  // As in etcd, a request without a token also gets this error.
  USER_EMPTY: permanent(status.INVALID_ARGUMENT, 'etcdserver: user name is empty'),
  PERMISSION_DENIED: permanent(status.PERMISSION_DENIED, 'etcdserver: permission denied'),
  INVALID_AUTH_TOKEN: permanent(status.UNAUTHENTICATED, 'etcdserver: invalid auth token'),
  AUTHENTICATION_FAILED: permanent(
    status.INVALID_ARGUMENT,
    'etcdserver: authentication failed, invalid user ID or password',
  ),
  // As in etcd, this error has the status UNKNOWN.
  NO_PASSWORD_USER: permanent(status.UNKNOWN, 'auth: authentication failed, password was given for no password user'),
  AUTH_OLD_REVISION: permanent(status.INVALID_ARGUMENT, 'etcdserver: revision of auth store is old'),
  AUTH_NOT_ENABLED: permanent(status.FAILED_PRECONDITION, 'etcdserver: authentication is not enabled'),
  ROOT_USER_NOT_FOUND: permanent(status.FAILED_PRECONDITION, 'etcdserver: root user does not exist'),
  ROOT_ROLE_NOT_GRANTED: permanent(status.FAILED_PRECONDITION, 'etcdserver: root user does not have root role'),
  USER_EXISTS: permanent(status.FAILED_PRECONDITION, 'etcdserver: user name already exists'),
  USER_NOT_FOUND: permanent(status.FAILED_PRECONDITION, 'etcdserver: user name not found'),
  ROLE_EMPTY: permanent(status.INVALID_ARGUMENT, 'etcdserver: role name is empty'),
  ROLE_EXISTS: permanent(status.FAILED_PRECONDITION, 'etcdserver: role name already exists'),
  ROLE_NOT_FOUND: permanent(status.FAILED_PRECONDITION, 'etcdserver: role name not found'),
  ROLE_NOT_GRANTED: permanent(status.FAILED_PRECONDITION, 'etcdserver: role is not granted to the user'),
  PERMISSION_NOT_GIVEN: permanent(status.INVALID_ARGUMENT, 'etcdserver: permission not given'),
  PERMISSION_NOT_GRANTED: permanent(status.FAILED_PRECONDITION, 'etcdserver: permission is not granted to the role'),
  INVALID_AUTH_MANAGEMENT: permanent(status.INVALID_ARGUMENT, 'etcdserver: invalid auth management'),
  DOWNGRADE_BAD_VERSION: permanent(status.INVALID_ARGUMENT, 'etcdserver: wrong downgrade target version format'),
  DOWNGRADE_BAD_TARGET: permanent(status.INVALID_ARGUMENT, 'etcdserver: invalid downgrade target version'),
  NO_DOWNGRADE: permanent(status.FAILED_PRECONDITION, 'etcdserver: no inflight downgrade job'),
  TOO_MANY_WRITES: permanent(status.RESOURCE_EXHAUSTED, 'quorate: request writes too many keys or bytes'),
  NO_SPACE: permanent(status.RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded'),
  CORRUPT: permanent(status.DATA_LOSS, 'etcdserver: corrupt cluster'),
  TOO_MANY_ALARMS: permanent(status.RESOURCE_EXHAUSTED, 'quorate: too many alarms'),
  COMPACTED: permanent(status.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted'),
  FUTURE_REVISION: permanent(status.OUT_OF_RANGE, 'etcdserver: mvcc: required revision is a future revision'),
  UNKNOWN_COMMAND: permanent(status.INVALID_ARGUMENT, 'quorate: unknown command'),
  SESSION_EXPIRED: permanent(status.NOT_FOUND, 'quorate: session is expired'),
  TOO_MANY_LEASES: permanent(status.RESOURCE_EXHAUSTED, 'quorate: too many leases'),
  TOO_MANY_SESSIONS: transient(status.RESOURCE_EXHAUSTED, 'quorate: too many sessions'),
  SEQUENCE_GAP: transient(status.FAILED_PRECONDITION, 'quorate: an earlier write of the session is missing'),
  SEQUENCE_SETTLED: permanent(status.FAILED_PRECONDITION, 'quorate: the write was abandoned'),
  SESSION_WINDOW_FULL: transient(status.RESOURCE_EXHAUSTED, 'quorate: the session keeps too many replies'),
  REPLY_TOO_LARGE: applied(status.OUT_OF_RANGE, 'quorate: applied, but the reply was too large to be kept'),
  REPLY_TOO_OLD: applied(status.OUT_OF_RANGE, 'quorate: applied, but what the reply reads was compacted'),
  NO_LEADER: transient(status.UNAVAILABLE, 'etcdserver: no leader'),
  LEADER_CHANGED: transient(status.UNAVAILABLE, 'etcdserver: leader changed'),
  // etcd declares RESOURCE_EXHAUSTED but sends UNKNOWN by mistake. We send the declared code, so that clients back off.
  TOO_MANY_REQUESTS: transient(status.RESOURCE_EXHAUSTED, 'etcdserver: too many requests'),
  // etcd's clients expect "leader changed" only for reads.
  PROPOSAL_DROPPED: transient(
    status.UNAVAILABLE,
    'etcdserver: request timed out, possibly due to previous leader failure',
  ),
  STOPPED: transient(status.UNAVAILABLE, 'etcdserver: server stopped'),
  NOT_ON_LEARNER: transient(status.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner'),
  CANCELED: transient(status.CANCELLED, 'context canceled'),
  DEADLINE_EXCEEDED: transient(status.DEADLINE_EXCEEDED, 'context deadline exceeded'),
  // Only reads fail with TIMEOUT. A write that times out fails with OUTCOME_UNKNOWN.
  TIMEOUT: transient(status.UNAVAILABLE, 'etcdserver: request timed out'),
  OUTCOME_UNKNOWN: unknown(status.UNAVAILABLE, 'etcdserver: request timed out'),
};

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(wireErrors, text);
}

/** Wraps an error so that it is sent with its usual message but with the gRPC status UNKNOWN. */
export class UnknownStatusError extends Error {
  override readonly name = 'UnknownStatusError';
  readonly refusal: QuorateError;

  constructor(refusal: QuorateError) {
    super(refusal.message, { cause: refusal });
    this.refusal = refusal;
  }
}

/**
 * Converts an error thrown by a handler to a gRPC status. An InvariantError is rethrown, because it must end the
 * process. Any other unexpected error fails only the request: it becomes INTERNAL, with `isUnexpected` set for logging.
 */
export function wireStatusOf(error: unknown): WireStatus {
  if (error instanceof QuorateError) return knownStatus(error);
  if (error instanceof UnknownStatusError) return { ...knownStatus(error.refusal), code: status.UNKNOWN };
  if (error instanceof InvariantError) throw error;
  const isMalformed = error instanceof MalformedMessage;
  const details = isMalformed ? error.message : 'quorate: internal error';
  return { code: status.INTERNAL, details, isUnexpected: !isMalformed };
}

/** The status that a failed call ends with, on any transport. */
export interface GrpcStatus {
  readonly code: status;
  readonly details: string;
  /** Sent in the `quorate-code` trailer. */
  readonly quorateCode?: ErrorCode;
  /** Sent percent-encoded in the `quorate-detail` trailer. */
  readonly quorateDetail?: string;
}

/** Returns the trailers that Quorate adds to `grpc-status` and `grpc-message`. */
export function errorTrailers({ quorateCode, quorateDetail }: GrpcStatus): Readonly<Record<string, string>> {
  return {
    ...(quorateCode !== undefined && { [codeTrailer]: quorateCode }),
    ...(quorateDetail !== undefined && { [detailTrailer]: encodeURIComponent(quorateDetail) }),
  };
}

export interface WireStatus extends GrpcStatus {
  readonly isUnexpected: boolean;
}

/**
 * The error codes whose detail has a lease ID, which `displayDetail` converts to hexadecimal. The details of other
 * codes stay unchanged, because they may quote user input.
 */
const CODES_WITH_LEASE_ID: ReadonlySet<ErrorCode> = new Set([
  'LEASE_NOT_FOUND',
  'LEASE_EXISTS',
  'LEASE_TOO_LARGE',
  'LEASE_PROVIDED',
  'TOO_MANY_GRANTS',
]);

/**
 * Returns an error's detail for display, with the lease ID in hexadecimal as etcdctl prints it. The state machine must
 * keep writing decimal IDs: sessions store its error texts, and those must be identical on members of all releases.
 */
export function displayDetail({ code, detail }: QuorateError): string {
  if (!CODES_WITH_LEASE_ID.has(code)) return detail;
  return detail.replace(/(?<=\blease )-?\d+/, (id) => formatId(BigInt(id)));
}

function knownStatus(error: QuorateError): WireStatus {
  const { code } = error;
  const { status, text } = wireErrors[code];
  const detail = truncated(displayDetail(error));
  const isOurs = text.startsWith('quorate: ');
  return {
    code: status,
    details: isOurs && detail !== '' ? `${text}: ${detail}` : text,
    quorateCode: code,
    ...(detail !== '' && { quorateDetail: detail }),
    isUnexpected: false,
  };
}

/** Truncates an error detail. It may quote client input, and an oversized trailer would break the whole connection. */
function truncated(detail: string): string {
  if (detail.length <= DETAIL_LENGTH_MAX) return detail;
  // Drop a trailing half of a surrogate pair, which cannot be percent-encoded.
  return `${detail.slice(0, DETAIL_LENGTH_MAX).replace(/[\ud800-\udbff]$/, '')} ...`;
}

/** Throws a refusal as a QuorateError, for requests that are validated before they are proposed. */
export function throwIfRefused(refusal: Refusal | undefined): void {
  if (refusal !== undefined) throw new QuorateError(refusal.code, refusal.detail);
}
