/**
 * Every error that a client can receive. A code never changes its meaning and is never reused. rpc/call/errors.ts maps
 * each code to its gRPC status and text.
 */
export type ErrorCode =
  // The request is invalid; nothing was proposed.
  | 'EMPTY_KEY'
  | 'VALUE_PROVIDED'
  | 'LEASE_PROVIDED'
  | 'TOO_MANY_OPS'
  | 'TXN_TOO_DEEP'
  | 'DUPLICATE_KEY'
  | 'INVALID_SORT_OPTION'
  | 'INVALID_COMPARE'
  | 'INVALID_REVISION'
  | 'NO_LEADER_KEY'
  | 'REQUEST_TOO_LARGE'
  | 'RESPONSE_TOO_LARGE'
  | 'LEASE_TTL_TOO_LARGE'
  | 'INVALID_LEASE'
  | 'INVALID_SESSION'
  | 'INVALID_GRANT'
  | 'INVALID_QUEUE'
  // A session write has no valid sequence number, or a read has one.
  | 'INVALID_SEQUENCE'
  // An unexpected frame on a stream, or a protocol version or request that this member does not support.
  | 'INVALID_FRAME'
  | 'UNSUPPORTED_VERSION'
  | 'UNIMPLEMENTED'
  // Rejected by the state machine, identically on every member; nothing changed.
  | 'KEY_NOT_FOUND'
  | 'LEASE_NOT_FOUND'
  | 'LEASE_EXISTS'
  | 'LEASE_TOO_LARGE'
  | 'MEMBER_NOT_FOUND'
  // The leader rejected a membership change; nothing was proposed.
  | 'MEMBER_BAD_URLS'
  | 'PEER_URL_EXISTS'
  | 'NOT_ENOUGH_STARTED'
  | 'UNHEALTHY_CLUSTER'
  | 'MEMBER_NOT_LEARNER'
  | 'LEARNER_NOT_READY'
  | 'TOO_MANY_LEARNERS'
  // A leadership transfer failed: this member is not the leader, the target is not eligible, or it timed out.
  | 'NOT_LEADER'
  | 'BAD_TRANSFEREE'
  | 'TRANSFER_TIMEOUT'
  // A lock waiter or election candidate lost its place in the queue: its lease ended or another client removed it.
  | 'TURN_LOST'
  // The request names an election leader that no longer leads.
  | 'NOT_ELECTED'
  // The election has no leader.
  | 'NO_ELECTED'
  // The same owner already holds or awaits this lock, and would deadlock on itself.
  | 'GRANT_OWNED'
  // The acquire request does not exist (it may have been released or lost), or there are too many of them.
  | 'GRANT_NOT_FOUND'
  | 'TOO_MANY_GRANTS'
  // A newer fencing token has already been used, or one request changes too much data.
  | 'FENCED'
  | 'TOO_MANY_WRITES'
  // An addition failed: the key holds no integer, or the sum is not a safe integer or is beyond `min` or `max`.
  | 'NOT_AN_INTEGER'
  | 'INTEGER_OVERFLOW'
  | 'OUT_OF_BOUNDS'
  | 'QUEUE_FULL'
  // Rejected because of an alarm or the alarm limit, an unavailable revision, or an unknown command.
  | 'NO_SPACE'
  | 'CORRUPT'
  | 'TOO_MANY_ALARMS'
  | 'COMPACTED'
  | 'FUTURE_REVISION'
  | 'UNKNOWN_COMMAND'
  // The session does not exist or has expired, or the limit on sessions or leases is reached.
  | 'SESSION_EXPIRED'
  | 'TOO_MANY_SESSIONS'
  | 'TOO_MANY_LEASES'
  // An earlier write of the session is missing. This write was not applied; the client resends both in order.
  | 'SEQUENCE_GAP'
  // The client has already acknowledged or abandoned this sequence number, or has too many unacknowledged replies.
  | 'SEQUENCE_SETTLED'
  | 'SESSION_WINDOW_FULL'
  // The write was applied, but its response is gone: it was too large to keep, or its revision has been compacted.
  | 'REPLY_TOO_LARGE'
  | 'REPLY_TOO_OLD'
  // Authentication or authorization failed.
  | 'USER_EMPTY'
  | 'PERMISSION_DENIED'
  | 'INVALID_AUTH_TOKEN'
  | 'AUTHENTICATION_FAILED'
  | 'NO_PASSWORD_USER'
  | 'AUTH_OLD_REVISION'
  | 'AUTH_NOT_ENABLED'
  // Invalid changes to users and roles.
  | 'ROOT_USER_NOT_FOUND'
  | 'ROOT_ROLE_NOT_GRANTED'
  | 'USER_EXISTS'
  | 'USER_NOT_FOUND'
  | 'ROLE_EMPTY'
  | 'ROLE_EXISTS'
  | 'ROLE_NOT_FOUND'
  | 'ROLE_NOT_GRANTED'
  | 'PERMISSION_NOT_GIVEN'
  | 'PERMISSION_NOT_GRANTED'
  | 'INVALID_AUTH_MANAGEMENT'
  // The downgrade target is invalid, or lacks features that the cluster uses.
  | 'DOWNGRADE_BAD_VERSION'
  | 'DOWNGRADE_BAD_TARGET'
  | 'NO_DOWNGRADE'
  // The cluster could not accept the request; it was definitely not applied.
  | 'NO_LEADER'
  | 'LEADER_CHANGED'
  | 'TOO_MANY_REQUESTS'
  | 'PROPOSAL_DROPPED'
  | 'STOPPED'
  // This member is a learner, which serves only a few kinds of request; or the caller canceled the request.
  | 'NOT_ON_LEARNER'
  | 'CANCELED'
  // The deadline passed before the request was proposed; it was definitely not applied.
  | 'DEADLINE_EXCEEDED'
  // A read was not confirmed in time; nothing changed.
  | 'TIMEOUT'
  // The outcome is unknown: the write may have happened, or may still happen.
  | 'OUTCOME_UNKNOWN';

export class QuorateError extends Error {
  override readonly name = 'QuorateError';
  readonly code: ErrorCode;
  readonly detail: string;

  /** `detail` is human-readable and names the value and the limit. Programs must rely only on `code`. */
  constructor(code: ErrorCode, detail = '', options?: ErrorOptions) {
    super(detail === '' ? code : `${code}: ${detail}`, options);
    this.code = code;
    this.detail = detail;
  }
}

/** Returns the message of any thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
