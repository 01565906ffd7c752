/**
 * Maps each Quorate error code to a gRPC status code and message. etcd clients recognize errors by their exact text, so
 * the etcd texts must never change. Quorate clients read the code from the `quorate-code` trailer, and the offending
 * value and limit from the percent-encoded `quorate-detail` trailer.
 */
import { status } from '@grpc/grpc-js';
import { InvariantError } from '../../lib/assert.js';
import { QuorateError, type ErrorCode } from '../../lib/quorate-error.js';
import type { Refusal } from '../../state/model/refusal.js';
import { MalformedMessage } from '../framing/codec.js';

export const codeTrailer = 'quorate-code';
export const detailTrailer = 'quorate-detail';

/** Maximum characters in an error detail. Percent-encoding can expand each character to nine bytes. */
const DETAIL_LENGTH_MAX = 1_024;

interface WireError {
  readonly status: status;
  readonly text: string;
}

export const wireErrors: Readonly<Record<ErrorCode, WireError>> = {
  EMPTY_KEY: { status: status.INVALID_ARGUMENT, text: 'etcdserver: key is not provided' },
  VALUE_PROVIDED: { status: status.INVALID_ARGUMENT, text: 'etcdserver: value is provided' },
  LEASE_PROVIDED: { status: status.INVALID_ARGUMENT, text: 'etcdserver: lease is provided' },
  TOO_MANY_OPS: { status: status.INVALID_ARGUMENT, text: 'etcdserver: too many operations in txn request' },
  TXN_TOO_DEEP: { status: status.INVALID_ARGUMENT, text: 'quorate: transaction is nested too deeply' },
  DUPLICATE_KEY: { status: status.INVALID_ARGUMENT, text: 'etcdserver: duplicate key given in txn request' },
  INVALID_SORT_OPTION: { status: status.INVALID_ARGUMENT, text: 'etcdserver: invalid sort option' },
  INVALID_COMPARE: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid compare' },
  INVALID_REVISION: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid revision' },
  NO_LEADER_KEY: { status: status.UNKNOWN, text: '"leader" field must be provided' },
  REQUEST_TOO_LARGE: { status: status.INVALID_ARGUMENT, text: 'etcdserver: request is too large' },
  RESPONSE_TOO_LARGE: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: response is too large' },
  LEASE_TTL_TOO_LARGE: { status: status.OUT_OF_RANGE, text: 'etcdserver: too large lease TTL' },
  INVALID_LEASE: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid lease' },
  INVALID_GRANT: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid grant' },
  GRANT_OWNED: { status: status.FAILED_PRECONDITION, text: 'quorate: the owner already holds or waits for the grant' },
  GRANT_NOT_FOUND: { status: status.NOT_FOUND, text: 'quorate: no such grant' },
  TOO_MANY_GRANTS: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: too many grants' },
  FENCED: { status: status.FAILED_PRECONDITION, text: 'quorate: the fencing token is stale' },
  INVALID_SESSION: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid session' },
  INVALID_SEQUENCE: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid sequence number' },
  INVALID_FRAME: { status: status.INVALID_ARGUMENT, text: 'quorate: invalid frame' },
  UNSUPPORTED_VERSION: { status: status.FAILED_PRECONDITION, text: 'quorate: unsupported protocol version' },
  UNIMPLEMENTED: { status: status.UNIMPLEMENTED, text: 'quorate: not implemented' },
  // etcd sends INVALID_ARGUMENT here, not NOT_FOUND.
  KEY_NOT_FOUND: { status: status.INVALID_ARGUMENT, text: 'etcdserver: key not found' },
  LEASE_NOT_FOUND: { status: status.NOT_FOUND, text: 'etcdserver: requested lease not found' },
  LEASE_EXISTS: { status: status.FAILED_PRECONDITION, text: 'etcdserver: lease already exists' },
  LEASE_TOO_LARGE: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: too much data is attached to one lease' },
  MEMBER_NOT_FOUND: { status: status.NOT_FOUND, text: 'etcdserver: member not found' },
  MEMBER_BAD_URLS: { status: status.INVALID_ARGUMENT, text: 'etcdserver: given member URLs are invalid' },
  PEER_URL_EXISTS: { status: status.FAILED_PRECONDITION, text: 'etcdserver: Peer URLs already exists' },
  // etcd's source defines this error as FAILED_PRECONDITION, but its server actually sends UNKNOWN, so Quorate does
  // too.
  NOT_ENOUGH_STARTED: {
    status: status.UNKNOWN,
    text: 'etcdserver: re-configuration failed due to not enough started members',
  },
  UNHEALTHY_CLUSTER: { status: status.UNAVAILABLE, text: 'etcdserver: unhealthy cluster' },
  MEMBER_NOT_LEARNER: {
    status: status.FAILED_PRECONDITION,
    text: 'etcdserver: can only promote a learner member',
  },
  LEARNER_NOT_READY: {
    status: status.FAILED_PRECONDITION,
    text: 'etcdserver: can only promote a learner member which is in sync with leader',
  },
  TOO_MANY_LEARNERS: {
    status: status.FAILED_PRECONDITION,
    text: 'etcdserver: too many learner members in cluster',
  },
  NOT_LEADER: { status: status.FAILED_PRECONDITION, text: 'etcdserver: not leader' },
  BAD_TRANSFEREE: { status: status.FAILED_PRECONDITION, text: 'etcdserver: bad leader transferee' },
  TRANSFER_TIMEOUT: {
    status: status.UNAVAILABLE,
    text: 'etcdserver: request timed out, leader transfer took too long',
  },
  // As in etcd, these three lock and election errors have the status UNKNOWN.
  TURN_LOST: { status: status.UNKNOWN, text: 'mutex: session is expired' },
  NOT_ELECTED: { status: status.UNKNOWN, text: 'election: not leader' },
  NO_ELECTED: { status: status.UNKNOWN, text: 'election: no leader' },
  // As in etcd, a request without a token also gets this error.
  USER_EMPTY: { status: status.INVALID_ARGUMENT, text: 'etcdserver: user name is empty' },
  PERMISSION_DENIED: { status: status.PERMISSION_DENIED, text: 'etcdserver: permission denied' },
  INVALID_AUTH_TOKEN: { status: status.UNAUTHENTICATED, text: 'etcdserver: invalid auth token' },
  AUTHENTICATION_FAILED: {
    status: status.INVALID_ARGUMENT,
    text: 'etcdserver: authentication failed, invalid user ID or password',
  },
  // As in etcd, this error has the status UNKNOWN.
  NO_PASSWORD_USER: {
    status: status.UNKNOWN,
    text: 'auth: authentication failed, password was given for no password user',
  },
  AUTH_OLD_REVISION: { status: status.INVALID_ARGUMENT, text: 'etcdserver: revision of auth store is old' },
  AUTH_NOT_ENABLED: { status: status.FAILED_PRECONDITION, text: 'etcdserver: authentication is not enabled' },
  ROOT_USER_NOT_FOUND: { status: status.FAILED_PRECONDITION, text: 'etcdserver: root user does not exist' },
  ROOT_ROLE_NOT_GRANTED: {
    status: status.FAILED_PRECONDITION,
    text: 'etcdserver: root user does not have root role',
  },
  USER_EXISTS: { status: status.FAILED_PRECONDITION, text: 'etcdserver: user name already exists' },
  USER_NOT_FOUND: { status: status.FAILED_PRECONDITION, text: 'etcdserver: user name not found' },
  ROLE_EMPTY: { status: status.INVALID_ARGUMENT, text: 'etcdserver: role name is empty' },
  ROLE_EXISTS: { status: status.FAILED_PRECONDITION, text: 'etcdserver: role name already exists' },
  ROLE_NOT_FOUND: { status: status.FAILED_PRECONDITION, text: 'etcdserver: role name not found' },
  ROLE_NOT_GRANTED: { status: status.FAILED_PRECONDITION, text: 'etcdserver: role is not granted to the user' },
  PERMISSION_NOT_GIVEN: { status: status.INVALID_ARGUMENT, text: 'etcdserver: permission not given' },
  PERMISSION_NOT_GRANTED: {
    status: status.FAILED_PRECONDITION,
    text: 'etcdserver: permission is not granted to the role',
  },
  INVALID_AUTH_MANAGEMENT: { status: status.INVALID_ARGUMENT, text: 'etcdserver: invalid auth management' },
  DOWNGRADE_BAD_VERSION: {
    status: status.INVALID_ARGUMENT,
    text: 'etcdserver: wrong downgrade target version format',
  },
  DOWNGRADE_BAD_TARGET: { status: status.INVALID_ARGUMENT, text: 'etcdserver: invalid downgrade target version' },
  NO_DOWNGRADE: { status: status.FAILED_PRECONDITION, text: 'etcdserver: no inflight downgrade job' },
  TOO_MANY_WRITES: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: request writes too many keys or bytes' },
  NO_SPACE: { status: status.RESOURCE_EXHAUSTED, text: 'etcdserver: mvcc: database space exceeded' },
  CORRUPT: { status: status.DATA_LOSS, text: 'etcdserver: corrupt cluster' },
  TOO_MANY_ALARMS: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: too many alarms' },
  COMPACTED: { status: status.OUT_OF_RANGE, text: 'etcdserver: mvcc: required revision has been compacted' },
  FUTURE_REVISION: { status: status.OUT_OF_RANGE, text: 'etcdserver: mvcc: required revision is a future revision' },
  UNKNOWN_COMMAND: { status: status.INVALID_ARGUMENT, text: 'quorate: unknown command' },
  SESSION_EXPIRED: { status: status.NOT_FOUND, text: 'quorate: session is expired' },
  TOO_MANY_LEASES: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: too many leases' },
  TOO_MANY_SESSIONS: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: too many sessions' },
  SEQUENCE_GAP: { status: status.FAILED_PRECONDITION, text: 'quorate: an earlier write of the session is missing' },
  SEQUENCE_SETTLED: { status: status.FAILED_PRECONDITION, text: 'quorate: the write was abandoned' },
  SESSION_WINDOW_FULL: { status: status.RESOURCE_EXHAUSTED, text: 'quorate: the session keeps too many replies' },
  REPLY_TOO_LARGE: { status: status.OUT_OF_RANGE, text: 'quorate: applied, but the reply was too large to be kept' },
  REPLY_TOO_OLD: { status: status.OUT_OF_RANGE, text: 'quorate: applied, but what the reply reads was compacted' },
  NO_LEADER: { status: status.UNAVAILABLE, text: 'etcdserver: no leader' },
  LEADER_CHANGED: { status: status.UNAVAILABLE, text: 'etcdserver: leader changed' },
  // etcd declares RESOURCE_EXHAUSTED but sends UNKNOWN by mistake. We send the declared code, so that clients back off.
  TOO_MANY_REQUESTS: { status: status.RESOURCE_EXHAUSTED, text: 'etcdserver: too many requests' },
  PROPOSAL_DROPPED: { status: status.UNAVAILABLE, text: 'etcdserver: leader changed' },
  STOPPED: { status: status.UNAVAILABLE, text: 'etcdserver: server stopped' },
  NOT_ON_LEARNER: { status: status.FAILED_PRECONDITION, text: 'etcdserver: rpc not supported for learner' },
  CANCELED: { status: status.CANCELLED, text: 'context canceled' },
  DEADLINE_EXCEEDED: { status: status.DEADLINE_EXCEEDED, text: 'context deadline exceeded' },
  TIMEOUT: { status: status.UNAVAILABLE, text: 'etcdserver: request timed out' },
  OUTCOME_UNKNOWN: { status: status.UNAVAILABLE, text: 'etcdserver: request timed out' },
};

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(wireErrors, text);
}

/** Wraps an error so that it is sent with its usual message but with the gRPC status UNKNOWN. */
export class UnknownStatusError extends Error {
  override readonly name = 'UntypedRefusal';

  constructor(readonly refusal: QuorateError) {
    super(refusal.message, { cause: refusal });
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
  return detail.replace(/(?<=\blease )-?\d+/, (id) => BigInt.asUintN(64, BigInt(id)).toString(16).padStart(16, '0'));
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
