/**
 * Lists every error code of the client. `npm run docs:reference` generates docs/reference/errors.md from this table. A
 * code never changes its meaning and is never reused.
 */
import type { Outcome } from './outcome.ts';

export interface CodeFacts {
  /** The outcome of a write attempt that fails with this code, unless the server reports another. */
  readonly outcome: Outcome;
  /** Whether a retry of the same call may succeed. */
  readonly retryable: boolean;
  /** What the error means and what to do about it. This is also the default error message. */
  readonly meaning: string;
}

const permanent = (meaning: string): CodeFacts => ({ outcome: 'notApplied', retryable: false, meaning });
const transient = (meaning: string): CodeFacts => ({ outcome: 'notApplied', retryable: true, meaning });
const ambiguous = (meaning: string, retryable = true): CodeFacts => ({ outcome: 'unknown', retryable, meaning });
const applied = (meaning: string): CodeFacts => ({ outcome: 'applied', retryable: false, meaning });

const table = {
  // Errors that the client detects.
  INVALID_ARGUMENT: permanent('An argument is invalid, so the request was not sent. Correct the argument.'),
  INVALID_VALUE: permanent('A value does not match its schema. Fix the issues listed in `cause`.'),
  CLOSED: permanent('The client is closed or closing. Create a new client with `connect`.'),
  CANCELED: ambiguous('The call was aborted by its signal. Check `outcome` before you repeat a write.', false),
  DEADLINE_EXCEEDED: ambiguous('The call timed out. Check `outcome`, then retry or raise the timeout.', false),
  UNAVAILABLE: ambiguous('No member was reachable, or the connection broke. Check the endpoints and the network.'),
  MULTIPLE_CLUSTERS: ambiguous('The endpoints belong to several running clusters. Stop or remove the wrong one.'),
  TLS_FAILED: transient('A client from `createClient` cannot connect with TLS. Check `tls` and the certificates.'),
  TOO_MANY_WAITING: transient('This client has too many pending calls. Wait for some to finish, then retry.'),
  LEASE_LOST: permanent('The lease has or may have ended. Stop the work that it protects and grant a new lease.'),
  LEASE_AT_RISK: permanent('The lease is unconfirmed, as in its outage grace or after a suspend. Wait for a renewal.'),
  GRANT_LOST: permanent('The lock, permit or leadership was lost. Stop the protected work and acquire it again.'),
  BARRIER_FULL: permanent('The barrier is full, or the previous group has not left yet. Enter it later.'),
  TERM_OVERRUN: permanent('A function still ran `stopTimeout` after its leadership was lost. Stop it on abort.'),
  ROLLED_BACK: permanent('The fenced database transaction was rolled back. Check `cause`, then run it again.'),
  UNSUPPORTED: permanent('The server lacks this feature, or a package is missing. Upgrade or install it.'),
  MIRROR_TOO_LARGE: permanent('The prefix has too many keys or bytes for a mirror. Raise `maxKeys` or `maxBytes`.'),
  STALE_COUNTER: permanent('The counter of `client.ids` is older than a recovery. Raise it with `quoratectl add`.'),
  UNRECOGNIZED: ambiguous('The client cannot understand the response. Check the client and server versions.', false),

  // Invalid requests.
  EMPTY_KEY: permanent('The key is empty. Use a key of at least one byte.'),
  VALUE_PROVIDED: permanent('The put both keeps the current value and sets a new one. Do only one.'),
  LEASE_PROVIDED: permanent('The put both keeps the current lease and sets a new one. Do only one.'),
  TOO_MANY_OPS: permanent('The transaction has too many operations. Split it, or raise `--max-txn-ops`.'),
  TXN_TOO_DEEP: permanent('The transaction is nested too deeply. Use fewer levels.'),
  DUPLICATE_KEY: permanent('The transaction writes a key twice. Write each key at most once per branch.'),
  INVALID_SORT_OPTION: permanent('The sort target or order is unknown. Correct the `sort` option.'),
  INVALID_COMPARE: permanent('A comparison in the transaction is invalid. Check its target and operator.'),
  INVALID_REVISION: permanent('The revision is not valid. Use a revision that the cluster returned.'),
  NO_LEADER_KEY: permanent('The election request has no leader key. Pass the key that Campaign returned.'),
  REQUEST_TOO_LARGE: permanent('The request is too large. Send less data, or raise `--max-request-bytes`.'),
  LEASE_TTL_TOO_LARGE: permanent('The lease TTL is above the maximum. Use a shorter TTL.'),
  INVALID_LEASE: permanent('The lease ID or TTL is not valid. Correct the request.'),
  INVALID_SESSION: permanent('The session ID or the request to open a session is invalid. Reconnect.'),
  INVALID_GRANT: permanent('A lock option is invalid, or differs from other clients of this name. Correct it.'),
  INVALID_QUEUE: permanent('A job or a name in a queue operation is too large. Correct the request.'),
  INVALID_SEQUENCE: permanent('A session request has an invalid sequence number. Report this client bug.'),
  INVALID_FRAME: permanent('The session stream received an unexpected frame. Report this client bug.'),
  UNSUPPORTED_VERSION: permanent('The member lacks this session protocol version. Use matching releases.'),
  UNIMPLEMENTED: permanent('The server does not implement this RPC. Check the endpoint and its version.'),

  // Requests that conflict with the current state of the cluster.
  KEY_NOT_FOUND: permanent('The key does not exist. Create it before you keep its value or lease in a put.'),
  LEASE_NOT_FOUND: permanent('The lease does not exist, or has expired or been revoked. Grant a new lease.'),
  LEASE_EXISTS: permanent('A lease with this ID already exists. Let the server choose the ID.'),
  LEASE_TOO_LARGE: permanent('The lease has too many keys or key bytes. Spread the keys over more leases.'),
  MEMBER_NOT_FOUND: permanent('The cluster has no member with this ID. Check the member list.'),
  MEMBER_BAD_URLS: permanent('The peer URLs are invalid. Give each a scheme, a host and a port.'),
  PEER_URL_EXISTS: permanent('Another member has this peer URL. Remove that member, or use another URL.'),
  NOT_ENOUGH_STARTED: permanent('The change would leave no quorum. Start the missing members first.'),
  UNHEALTHY_CLUSTER: transient('Too few members are reachable to change the membership. Restore them first.'),
  MEMBER_NOT_LEARNER: permanent('The member is already a voter. Only promote learners.'),
  LEARNER_NOT_READY: transient('The learner has not caught up with the leader. Retry later.'),
  TOO_MANY_LEARNERS: permanent('The cluster is at its limit of learners. Promote or remove one first.'),
  NOT_LEADER: transient('Only the leader handles this request. Send it to the leader.'),
  BAD_TRANSFEREE: permanent('The target of the leadership transfer is not a voter. Choose a voting member.'),
  TRANSFER_TIMEOUT: transient('The leadership transfer timed out. Check the target member and retry.'),
  TURN_LOST: permanent('The key of a Lock or Campaign call was deleted while it waited. Retry with a live lease.'),
  NOT_ELECTED: permanent('The caller no longer leads this election. Campaign again.'),
  NO_ELECTED: permanent('The election has no leader. Observe it to wait for one.'),
  GRANT_OWNED: permanent('This owner already holds or awaits the lock, and would deadlock. Release it first.'),
  GRANT_NOT_FOUND: permanent('The lock, permit or leadership was released or lost. Acquire it again.'),
  FENCED: permanent('The fencing token is no longer current. Stop the protected work and acquire the lock again.'),
  NOT_AN_INTEGER: permanent('The key of an addition does not hold a decimal integer. Overwrite or delete the key.'),
  INTEGER_OVERFLOW: permanent('The sum of an addition is not a safe integer. Reset the counter.'),
  OUT_OF_BOUNDS: permanent('An addition in the transaction would pass its `min` or `max`, so nothing was written.'),
  QUEUE_FULL: permanent('The queue or the group is full. Add consumers, or retry or delete dead letters.'),
  TOO_MANY_WRITES: permanent('The request writes too many keys or bytes. Split it into smaller requests.'),
  COMPACTED: permanent('The revision has been compacted. Read the current state and continue from there.'),
  FUTURE_REVISION: permanent('The store has not reached this revision. Use an existing revision.'),
  UNKNOWN_COMMAND: permanent('The cluster does not support this kind of write. Upgrade all members.'),
  NO_SPACE: permanent('A member is out of space. Delete keys. On etcd, also compact, defragment and disarm.'),
  CORRUPT: permanent('The cluster has detected corrupt data. List the alarms and replace the affected member.'),
  TOO_MANY_ALARMS: permanent('The cluster is at its limit of alarms. Clear some first.'),
  PERMISSION_DENIED: permanent('The user lacks permission for this call. Grant it to one of their roles.'),
  INVALID_AUTH_TOKEN: permanent('The auth token is missing, invalid or expired. Connect with credentials.'),
  AUTHENTICATION_FAILED: permanent('The user name or password is wrong. Check the credentials.'),
  AUTH_NOT_ENABLED: permanent('Authentication is not enabled. Enable it, or connect without credentials.'),
  NO_PASSWORD_USER: permanent('The user has no password. Authenticate with a client certificate.'),
  ROOT_USER_NOT_FOUND: permanent('The user root does not exist. Add it before you enable authentication.'),
  ROOT_ROLE_NOT_GRANTED: permanent('The user root lacks the role root. Grant that role first.'),
  USER_EXISTS: permanent('The user already exists. Choose another name.'),
  USER_NOT_FOUND: permanent('The user does not exist. Check the user list.'),
  ROLE_EMPTY: permanent('The role name is empty. Provide a name.'),
  ROLE_EXISTS: permanent('The role already exists. Choose another name.'),
  ROLE_NOT_FOUND: permanent('The role does not exist. Check the role list.'),
  ROLE_NOT_GRANTED: permanent('The user does not have this role. List the roles of the user.'),
  PERMISSION_NOT_GIVEN: permanent('The request has no permission in it. Specify a type and a key range.'),
  PERMISSION_NOT_GRANTED: permanent('The role has no permission for this exact range. Check its permissions.'),
  INVALID_AUTH_MANAGEMENT: permanent('This change to users or roles is not allowed. Correct the request.'),
  DOWNGRADE_BAD_VERSION: permanent('The downgrade version is malformed. Write it like 0.1.'),
  DOWNGRADE_BAD_TARGET: permanent('The cluster cannot be downgraded to this release. Choose another.'),
  NO_DOWNGRADE: permanent('No downgrade is in progress, so there is nothing to cancel.'),

  // Temporary conditions. The request was not applied.
  NO_LEADER: transient('The cluster has no leader. Retry, and check that a majority of members is running.'),
  LEADER_CHANGED: transient('The leader changed before the read was confirmed. Retry.'),
  TOO_MANY_REQUESTS: transient('The member has too many requests in flight. Retry with backoff.'),
  PROPOSAL_DROPPED: transient('The write was dropped during a leader change. Retry.'),
  STOPPED: transient('The member is shutting down. Retry on another member.'),
  NOT_ON_LEARNER: transient('A learner serves only status and serializable reads. Use a voting member.'),
  TIMEOUT: transient('The member could not confirm the read in time. Retry.'),
  TOO_MANY_GRANTS: transient('The cluster, lock or lease has too many holders and waiters. Release some.'),
  TOO_MANY_LEASES: transient('The cluster is at its limit of leases. Revoke or share some, then retry.'),
  TOO_MANY_SESSIONS: transient('The cluster is at its limit of sessions. Reuse clients and close idle ones.'),
  SEQUENCE_GAP: transient('An earlier write of the session is not applied yet. The client retries by itself.'),
  SESSION_WINDOW_FULL: transient('The session has too many unacknowledged writes. The client retries by itself.'),

  // Errors about the outcome of a write or the delivery of its reply.
  OUTCOME_UNKNOWN: ambiguous('The member cannot determine whether the write was applied. Read the key to check.'),
  SESSION_EXPIRED: ambiguous('The session expired with this write in flight. Read to see if it was applied.', false),
  SEQUENCE_SETTLED: permanent('The write was canceled or rejected in an earlier attempt. Make a new call.'),
  RESPONSE_TOO_LARGE: applied('The response is above the size limit. Use `limit` or `scan`.'),
  REPLY_TOO_LARGE: applied('The write was applied, but its reply was too large to cache. Do not repeat it.'),
  REPLY_TOO_OLD: applied('The write was applied, but the values it read are compacted. Do not repeat it.'),
} as const satisfies Readonly<Record<string, CodeFacts>>;

/** The stable `code` of a {@link QuorateError}. The error reference explains each code. */
export type ErrorCode = keyof typeof table;

export const errorCodes: Readonly<Record<ErrorCode, CodeFacts>> = table;

/** Server codes that the client treats as an invalid token, because the remedy is the same: authenticate again. */
const aliases: Readonly<Record<string, ErrorCode>> = {
  USER_EMPTY: 'INVALID_AUTH_TOKEN',
  AUTH_OLD_REVISION: 'INVALID_AUTH_TOKEN',
};

/** Converts a server's error code to the client's. Returns undefined if this release does not know the code. */
export function knownCode(text: string): ErrorCode | undefined {
  if (Object.hasOwn(aliases, text)) return aliases[text];
  return Object.hasOwn(table, text) ? (text as ErrorCode) : undefined;
}
