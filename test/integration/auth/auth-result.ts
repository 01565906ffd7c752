/** Reduces a member's response to its authorization verdict. All other errors are ignored. */
import type { Failure } from '../../../proto/gen/quorate/v1/session.ts';
import type { CallStatus, StatusName } from '../../../client/transport/transport.ts';

/** `allowed`: the call passed authorization, even if it then failed. `malformed denial`: the code or text is wrong. */
export type Verdict = 'allowed' | 'denied' | 'unauthenticated' | 'invalid token' | 'not served' | 'malformed denial';

export interface AuthResult {
  readonly verdict: Verdict;
  readonly detail: string;
  /** The first response message. */
  readonly message?: Uint8Array | undefined;
}

const REFUSALS = [
  { text: 'etcdserver: permission denied', name: 'PERMISSION_DENIED', verdict: 'denied' },
  { text: 'etcdserver: user name is empty', name: 'INVALID_ARGUMENT', verdict: 'unauthenticated' },
  { text: 'etcdserver: invalid auth token', name: 'UNAUTHENTICATED', verdict: 'invalid token' },
] as const;

/** As in etcd, the lock and election services report every error with the code UNKNOWN. */
const UNTYPED = /^\/v3(lock|election)pb\./;

export function resultOf(path: string, { name, text }: Pick<CallStatus, 'name' | 'text'>): AuthResult {
  const detail = `${name} ${text}`;
  if (name === 'UNIMPLEMENTED') return { verdict: 'not served', detail };
  const refusal = REFUSALS.find((one) => text.includes(one.text));
  if (refusal === undefined) return { verdict: 'allowed', detail };
  const isRight = text === refusal.text && (name === refusal.name || (name === 'UNKNOWN' && UNTYPED.test(path)));
  return { verdict: isRight ? refusal.verdict : 'malformed denial', detail };
}

/** Classifies the cancel reason in a watch's first response, which has the format of a grpc-go error. */
export function resultOfReason(reason: string): AuthResult {
  const refusal = REFUSALS.find((one) => reason.endsWith(` desc = ${one.text}`));
  return { verdict: refusal?.verdict ?? 'allowed', detail: reason };
}

/** Classifies a session failure, which carries Quorate's own error code. */
export function resultOfFailure(failure: Failure | undefined): AuthResult {
  const { code = '', message = '' } = failure ?? {};
  return resultOf('', { name: NAMES.get(code) ?? 'FAILED_PRECONDITION', text: message });
}

const NAMES = new Map<string, StatusName>([
  ['PERMISSION_DENIED', 'PERMISSION_DENIED'],
  ['USER_EMPTY', 'INVALID_ARGUMENT'],
  ['INVALID_AUTH_TOKEN', 'UNAUTHENTICATED'],
]);
