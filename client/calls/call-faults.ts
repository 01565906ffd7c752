/**
 * Classifies a failed call: its error code, whether it may have taken effect, and whether a retry may succeed. Quorate
 * members send the code in a trailer. For etcd members, the code is looked up by the exact error text.
 */
import { type ErrorCode, errorCodes, knownCode } from '../core/error-code.ts';
import { type AttemptEnd, NOTHING_SENT, outcomeAfter } from '../core/outcome.ts';
import { type ErrorFacts, QuorateError } from '../core/quorate-error.ts';
import type { Refusal } from '../core/session-ledger.ts';
import type { CallStatus, StatusName } from '../transport/transport.ts';

export interface Fault {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly end: AttemptEnd;
  readonly retryable: boolean;
  /** Whether the failure may be specific to this member, so that the client should try another one. */
  readonly shouldFailOver: boolean;
}

/** Maps etcd's error texts, which are more specific than their gRPC status, to error codes. */
const texts: Readonly<Record<string, ErrorCode>> = {
  'etcdserver: key is not provided': 'EMPTY_KEY',
  'etcdserver: key not found': 'KEY_NOT_FOUND',
  'etcdserver: value is provided': 'VALUE_PROVIDED',
  'etcdserver: lease is provided': 'LEASE_PROVIDED',
  'etcdserver: too many operations in txn request': 'TOO_MANY_OPS',
  'etcdserver: duplicate key given in txn request': 'DUPLICATE_KEY',
  'etcdserver: invalid sort option': 'INVALID_SORT_OPTION',
  'etcdserver: mvcc: required revision has been compacted': 'COMPACTED',
  'etcdserver: mvcc: required revision is a future revision': 'FUTURE_REVISION',
  'etcdserver: mvcc: database space exceeded': 'NO_SPACE',
  'etcdserver: request is too large': 'REQUEST_TOO_LARGE',
  'etcdserver: too many requests': 'TOO_MANY_REQUESTS',
  'etcdserver: corrupt cluster': 'CORRUPT',
  'etcdserver: requested lease not found': 'LEASE_NOT_FOUND',
  'etcdserver: lease already exists': 'LEASE_EXISTS',
  'etcdserver: too large lease TTL': 'LEASE_TTL_TOO_LARGE',
  'etcdserver: no leader': 'NO_LEADER',
  'etcdserver: leader changed': 'LEADER_CHANGED',
  'raft proposal dropped': 'PROPOSAL_DROPPED',
  'etcdserver: rpc not supported for learner': 'NOT_ON_LEARNER',
  'etcdserver: permission denied': 'PERMISSION_DENIED',
  'etcdserver: invalid auth token': 'INVALID_AUTH_TOKEN',
  'etcdserver: revision of auth store is old': 'INVALID_AUTH_TOKEN',
  'etcdserver: user name is empty': 'INVALID_AUTH_TOKEN',
  'etcdserver: authentication failed, invalid user ID or password': 'AUTHENTICATION_FAILED',
  'etcdserver: authentication is not enabled': 'AUTH_NOT_ENABLED',
  'etcdserver: root user does not exist': 'ROOT_USER_NOT_FOUND',
  'etcdserver: root user does not have root role': 'ROOT_ROLE_NOT_GRANTED',
  'etcdserver: user name already exists': 'USER_EXISTS',
  'etcdserver: user name not found': 'USER_NOT_FOUND',
  'etcdserver: role name already exists': 'ROLE_EXISTS',
  'etcdserver: role name not found': 'ROLE_NOT_FOUND',
  'etcdserver: role is not granted to the user': 'ROLE_NOT_GRANTED',
  'etcdserver: permission is not granted to the role': 'PERMISSION_NOT_GRANTED',
  'etcdserver: invalid auth management': 'INVALID_AUTH_MANAGEMENT',
  'etcdserver: member not found': 'MEMBER_NOT_FOUND',
  'etcdserver: given member URLs are invalid': 'MEMBER_BAD_URLS',
  'etcdserver: Peer URLs already exists': 'PEER_URL_EXISTS',
  'etcdserver: re-configuration failed due to not enough started members': 'NOT_ENOUGH_STARTED',
  'etcdserver: unhealthy cluster': 'UNHEALTHY_CLUSTER',
  'etcdserver: can only promote a learner member': 'MEMBER_NOT_LEARNER',
  'etcdserver: can only promote a learner member which is in sync with leader': 'LEARNER_NOT_READY',
  'etcdserver: too many learner members in cluster': 'TOO_MANY_LEARNERS',
  'etcdserver: not leader': 'NOT_LEADER',
  'etcdserver: bad leader transferee': 'BAD_TRANSFEREE',
};

/** Fallback codes by gRPC status, for errors without a known code or text. etcd may still have applied such a write. */
const statuses: Readonly<Partial<Record<StatusName, ErrorCode>>> = {
  UNAVAILABLE: 'UNAVAILABLE',
  DEADLINE_EXCEEDED: 'DEADLINE_EXCEEDED',
  UNIMPLEMENTED: 'UNIMPLEMENTED',
  CANCELLED: 'UNAVAILABLE',
  INTERNAL: 'UNAVAILABLE',
  UNKNOWN: 'UNAVAILABLE',
};

/** Error codes after which the client moves to another member. */
export const failoverCodes: ReadonlySet<ErrorCode> = new Set([
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'STOPPED',
  'NOT_ON_LEARNER',
  'NO_LEADER',
]);

/** etcd's error for an oversized request. It is a pattern because the full text contains both sizes. */
const TOO_LARGE = /^grpc: received message larger than max/;

export function classifyStatus(status: CallStatus): Fault {
  if (!status.wasSent)
    return { code: 'UNAVAILABLE', detail: status.text, end: 'notSent', retryable: true, shouldFailOver: true };
  const named = knownCode(status.quorateCode ?? '') ?? codeOfText(status.text);
  const code = named ?? statuses[status.name] ?? 'UNRECOGNIZED';
  const { outcome, retryable } = errorCodes[code];
  // An etcd server (which sends no `quorateCode`) can return "leader changed" after it has proposed the write, so the
  // write may still be applied.
  const isUnknown = outcome === 'unknown' || (status.quorateCode === undefined && code === 'LEADER_CHANGED');
  return {
    code,
    detail: status.quorateDetail ?? (named === undefined ? `${status.name}: ${status.text}` : ''),
    end: outcome === 'applied' ? 'provedApplied' : isUnknown ? 'lost' : 'refused',
    retryable: retryable || code === 'DEADLINE_EXCEEDED',
    shouldFailOver: failoverCodes.has(code),
  };
}

/**
 * Converts the status of a failed call to a {@link QuorateError}, for code that uses a {@link Transport} directly.
 * @param facts Properties that override those derived from the status.
 */
export function callError(status: CallStatus, facts: ErrorFacts = {}): QuorateError {
  const { code, detail, end, retryable } = classifyStatus(status);
  return new QuorateError(code, { detail, retryable, outcome: outcomeAfter(NOTHING_SENT, end), ...facts });
}

function codeOfText(text: string): ErrorCode | undefined {
  return TOO_LARGE.test(text) ? 'REQUEST_TOO_LARGE' : texts[text];
}

/** The prefix that grpc-go puts before the message when it formats an error. */
const GO_STATUS = /^rpc error: code = \w+ desc = /;

/** Classifies an etcd error text that has no status, such as a watch's cancel reason. Undefined if it is unknown. */
export function faultOfText(text: string): Pick<Fault, 'code' | 'retryable'> | undefined {
  const message = text.replace(GO_STATUS, '');
  const code = message.startsWith('quorate: response is too large') ? 'RESPONSE_TOO_LARGE' : texts[message];
  return code === undefined ? undefined : { code, retryable: errorCodes[code].retryable };
}

/** Returns the error code and detail for a Failure message from a session stream. */
export function codeOfFailure({ code, message, detail }: Refusal): Pick<Fault, 'code' | 'detail'> {
  const known = knownCode(code) ?? texts[message];
  if (known !== undefined) return { code: known, detail };
  return { code: 'UNRECOGNIZED', detail: `${code}: ${detail === '' ? message : detail}` };
}
