/**
 * Every code that an error of this package can carry, and what it means: docs/errors.md is made from this table. A code
 * never changes its meaning and is never reused.
 */
import type { Outcome } from './outcome.js';

export interface CodeFacts {
  /** What one attempt that ended so tells about a write, unless the server says otherwise. */
  readonly outcome: Outcome;
  /** The same call, made again, may succeed. */
  readonly retryable: boolean;
  readonly meaning: string;
}

const permanent = (meaning: string): CodeFacts => ({ outcome: 'notApplied', retryable: false, meaning });
const transient = (meaning: string): CodeFacts => ({ outcome: 'notApplied', retryable: true, meaning });
const ambiguous = (meaning: string, retryable = true): CodeFacts => ({ outcome: 'unknown', retryable, meaning });
const applied = (meaning: string): CodeFacts => ({ outcome: 'applied', retryable: false, meaning });

const table = {
  // Found by the client itself.
  INVALID_ARGUMENT: permanent('The client refused the call before sending it, because an argument is invalid.'),
  INVALID_VALUE: permanent('A value does not match the schema of its keyspace. `cause` holds the issues.'),
  CLOSED: permanent('The client is closed or closing. Connect a new one.'),
  CANCELED: ambiguous('The signal of the call was aborted. `cause` is the reason of the signal.', false),
  DEADLINE_EXCEEDED: ambiguous('The timeout of the call passed.', false),
  UNAVAILABLE: ambiguous('No member could be reached, or the connection broke before the answer came.'),
  TOO_MANY_WAITING: transient('Too many calls of this client wait for an answer. Wait for some of them first.'),
  LEASE_LOST: permanent('The lease has ended, or may have ended. Another process may own what it guarded.'),
  LEASE_AT_RISK: permanent('The machine seems to have been suspended. The lease counts again after its next renewal.'),
  GRANT_LOST: permanent('The grant has ended. Another process may hold the lock, the permits or the leadership.'),
  BARRIER_FULL: permanent('The barrier has all its participants, or the last group has not left completely.'),
  TERM_OVERRUN: permanent('The function of a term was still running too long after the term was lost.'),
  ROLLED_BACK: permanent('The database that a fence guards has rolled the transaction back.'),
  UNSUPPORTED: permanent('The member does not offer this call, or a package that it needs is not installed.'),
  UNRECOGNIZED: ambiguous('The member sent an answer that this client does not understand.', false),

  // The request is at fault.
  EMPTY_KEY: permanent('The key is empty.'),
  VALUE_PROVIDED: permanent('A put that keeps the value of the key must not have a value.'),
  LEASE_PROVIDED: permanent('A write that keeps the lease of the key must not name another lease.'),
  TOO_MANY_OPS: permanent('The transaction has too many operations.'),
  TXN_TOO_DEEP: permanent('The transaction is nested too deeply.'),
  DUPLICATE_KEY: permanent('The transaction writes the same key twice.'),
  INVALID_SORT_OPTION: permanent('The sort option is unknown.'),
  INVALID_COMPARE: permanent('The comparison is unknown.'),
  INVALID_REVISION: permanent('The revision is not a valid one.'),
  NO_LEADER_KEY: permanent('The call does not name the leader that it speaks for.'),
  REQUEST_TOO_LARGE: permanent('The request is larger than the member accepts.'),
  LEASE_TTL_TOO_LARGE: permanent('The ttl is larger than the cluster accepts.'),
  INVALID_LEASE: permanent('The lease id is not a valid one.'),
  INVALID_SESSION: permanent('The session id is not a valid one, or its request is invalid.'),
  INVALID_GRANT: permanent(
    'A field of the grant request is invalid, or contradicts what other requests for this name say.',
  ),
  INVALID_SEQUENCE: permanent('A write of a session has no sequence number, or another request has one.'),
  INVALID_FRAME: permanent('The stream carries a frame that is not allowed at this point.'),
  UNSUPPORTED_VERSION: permanent('The member does not speak this version of the session protocol.'),
  UNIMPLEMENTED: permanent('The member does not implement this call.'),

  // The state refuses.
  KEY_NOT_FOUND: permanent('The key does not exist.'),
  LEASE_NOT_FOUND: permanent('The lease does not exist. It may have ended.'),
  LEASE_EXISTS: permanent('Another lease has this id.'),
  LEASE_TOO_LARGE: permanent('The lease has too many keys.'),
  MEMBER_NOT_FOUND: permanent('The member is not part of the cluster.'),
  MEMBER_BAD_URLS: permanent('The peer URLs of the member are invalid.'),
  PEER_URL_EXISTS: permanent('Another member has this peer URL.'),
  NOT_ENOUGH_STARTED: permanent('Too few members would remain that have started.'),
  UNHEALTHY_CLUSTER: transient('The leader does not reach enough members to change them.'),
  MEMBER_NOT_LEARNER: permanent('The member votes already. Only a learner can be promoted.'),
  LEARNER_NOT_READY: transient('The learner has not caught up with the leader.'),
  TOO_MANY_LEARNERS: permanent('The cluster has as many learners as it takes.'),
  NOT_LEADER: transient('Only the leader does this, and the member that was asked does not lead.'),
  BAD_TRANSFEREE: permanent('The member cannot lead, because it does not vote.'),
  TRANSFER_TIMEOUT: transient('The other member did not take the leadership over in time.'),
  TURN_LOST: permanent('The place in the queue is gone, because its key was deleted or its lease has ended.'),
  NOT_ELECTED: permanent('The leadership that the call names has ended.'),
  NO_ELECTED: permanent('This election has no leader.'),
  GRANT_OWNED: permanent('This owner already has the grant, or waits for it. It would wait for itself.'),
  GRANT_NOT_FOUND: permanent('The grant does not exist. It may have ended.'),
  FENCED: permanent('The fencing token is not current: a newer holder exists or existed.'),
  TOO_MANY_WRITES: permanent('The request writes too many keys or bytes.'),
  COMPACTED: permanent('The revision was compacted and is no longer part of the history.'),
  FUTURE_REVISION: permanent('The store has not reached this revision.'),
  UNKNOWN_COMMAND: permanent('The cluster does not know this kind of write.'),
  NO_SPACE: permanent('A member has no space for more data. Delete keys and compact; leases and locks go on.'),
  CORRUPT: permanent('The cluster found that its data is damaged.'),
  TOO_MANY_ALARMS: permanent('The cluster has reached its limit of alarms.'),
  PERMISSION_DENIED: permanent('The user has no permission for this call.'),
  INVALID_AUTH_TOKEN: permanent('The authentication token is invalid or has expired.'),
  AUTHENTICATION_FAILED: permanent('The user name or the password is wrong.'),
  AUTH_NOT_ENABLED: permanent('Authentication is not enabled in this cluster.'),
  NO_PASSWORD_USER: permanent('The user has no password: it proves itself by a certificate.'),
  ROOT_USER_NOT_FOUND: permanent('Authentication needs the user root first.'),
  ROOT_ROLE_NOT_GRANTED: permanent('Authentication needs the role root for the user root first.'),
  USER_EXISTS: permanent('There is a user of this name.'),
  USER_NOT_FOUND: permanent('There is no user of this name.'),
  ROLE_EMPTY: permanent('The role has no name.'),
  ROLE_EXISTS: permanent('There is a role of this name.'),
  ROLE_NOT_FOUND: permanent('There is no role of this name.'),
  ROLE_NOT_GRANTED: permanent('The user does not have the role.'),
  PERMISSION_NOT_GIVEN: permanent('The request names no permission.'),
  PERMISSION_NOT_GRANTED: permanent('The role does not have a permission for exactly these keys.'),
  INVALID_AUTH_MANAGEMENT: permanent('The change of users and roles is not allowed, or makes no sense.'),
  DOWNGRADE_BAD_VERSION: permanent('The release to go back to is not written like 0.1.'),
  DOWNGRADE_BAD_TARGET: permanent('The cluster cannot go back to that release.'),
  NO_DOWNGRADE: permanent('No downgrade is under way.'),

  // The cluster cannot take the request now; it surely did not happen.
  NO_LEADER: transient('The cluster has no leader at the moment.'),
  LEADER_CHANGED: transient('The leader changed before the read was confirmed.'),
  TOO_MANY_REQUESTS: transient('The member has too many requests in flight.'),
  PROPOSAL_DROPPED: transient('A new leader replaced the log entry of the write before it was committed.'),
  STOPPED: transient('The member is stopping.'),
  NOT_ON_LEARNER: transient('The member is a learner, which serves only status and serializable reads.'),
  TIMEOUT: transient('The member could not confirm the read in time.'),
  TOO_MANY_GRANTS: transient('The cluster, the name or the lease has reached its limit of grants.'),
  TOO_MANY_LEASES: transient('The cluster has reached its limit of leases.'),
  TOO_MANY_SESSIONS: transient('The cluster has reached its limit of sessions.'),
  SEQUENCE_GAP: transient('An earlier write of the session has not been applied yet.'),
  SESSION_WINDOW_FULL: transient('The session has reached its limit of kept replies.'),

  // About the outcome itself.
  OUTCOME_UNKNOWN: ambiguous('The member does not know whether the write happened.'),
  SESSION_EXPIRED: ambiguous(
    'The session expired, and the cluster forgot which of its writes were applied. The client began a new session.',
    false,
  ),
  SEQUENCE_SETTLED: permanent('The client gave this write up before, or it was refused before and the answer was lost.'),
  RESPONSE_TOO_LARGE: applied('The answer is larger than the member sends. Use `limit`, or `scan`.'),
  REPLY_TOO_LARGE: applied('The write happened. Its reply was too large to be kept for a repeated request.'),
  REPLY_TOO_OLD: applied('The write happened. The values that it read have been compacted since.'),
} as const satisfies Readonly<Record<string, CodeFacts>>;

export type ErrorCode = keyof typeof table;

export const errorCodes: Readonly<Record<ErrorCode, CodeFacts>> = table;

/** What members tell apart, and a client does not: it logs in again. */
const aliases: Readonly<Record<string, ErrorCode>> = {
  USER_EMPTY: 'INVALID_AUTH_TOKEN',
  AUTH_OLD_REVISION: 'INVALID_AUTH_TOKEN',
};

/** Undefined for a code that this release has never heard of. */
export function knownCode(text: string): ErrorCode | undefined {
  if (Object.hasOwn(aliases, text)) return aliases[text];
  return Object.hasOwn(table, text) ? (text as ErrorCode) : undefined;
}
