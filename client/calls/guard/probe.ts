/** Finds out to which cluster a member belongs, and whether it has a leader. */
import { AUTHENTICATE, encodeLogin } from '../../wire/auth-wire.ts';
import { clusterIdOfResponse } from '../../wire/cluster-id.ts';
import type { Sighting } from '../../core/cluster-rule.ts';
import type { CallStatus, Connection, UnaryOptions } from '../../transport/transport.ts';
import type { Tokens } from '../authenticator.ts';
import { classifyStatus } from '../call-faults.ts';
import type { CredentialSource } from '../credentials.ts';

const STATUS = '/etcdserverpb.Maintenance/Status';
const AUTH_STATUS = '/etcdserverpb.Auth/AuthStatus';
const EMPTY = new Uint8Array();
const REJECTED_LOGIN: ReadonlySet<string> = new Set([
  'INVALID_AUTH_TOKEN',
  'AUTHENTICATION_FAILED',
  'AUTH_NOT_ENABLED',
]);
export const PROBE_MS = 2_000;
/** A member without a leader responds at once, unless it waits for one to check the token. */
const LEADERLESS_PROBE_MS = 500;

export interface ProbeDeps {
  readonly tokens: Tokens;
  readonly auth: CredentialSource | undefined;
}

/** Undefined if no member responds. A member or proxy that rejects the probe counts as having a leader. */
export type ProbeResult = (Omit<Sighting, 'address'> & { readonly rejectsLogin?: boolean }) | undefined;

export async function probe(deps: ProbeDeps, connection: Connection): Promise<ProbeResult> {
  const result = await requestId(deps, connection, { timeoutMs: PROBE_MS, metadata: { hasleader: 'true' } });
  if (typeof result === 'bigint') return { clusterId: result, hasLeader: true };
  const { code, retryable } = classifyStatus(result);
  if (!retryable) return { clusterId: undefined, hasLeader: true, rejectsLogin: REJECTED_LOGIN.has(code) };
  if (code === 'UNAVAILABLE' || code === 'DEADLINE_EXCEEDED' || code === 'STOPPED') return undefined;
  const second = await requestId(deps, connection, { timeoutMs: LEADERLESS_PROBE_MS });
  return { clusterId: typeof second === 'bigint' ? second : undefined, hasLeader: false };
}

async function requestId(
  { tokens, auth }: ProbeDeps,
  connection: Connection,
  { timeoutMs, metadata }: UnaryOptions,
): Promise<bigint | CallStatus> {
  const call = (method: string, request: Uint8Array, token = {}): Promise<bigint | CallStatus> =>
    new Promise((resolve) => {
      const options = { timeoutMs, metadata: { ...token, ...metadata } };
      connection.unary(method, request, options, (status, response) =>
        resolve((response && clusterIdOfResponse(response)) ?? status),
      );
    });
  let result = await call(STATUS, EMPTY, tokens.metadata());
  if (typeof result !== 'bigint' && ['INVALID_AUTH_TOKEN', 'PERMISSION_DENIED'].includes(classifyStatus(result).code)) {
    // A token is valid in only one cluster. Quorate serves AuthStatus without a token, but etcd 3.4 lacks that call.
    if (result.quorateCode !== undefined) result = await call(AUTH_STATUS, EMPTY);
    else {
      for (const login of auth?.read() ?? []) {
        result = await call(AUTHENTICATE, encodeLogin(login));
        if (typeof result === 'bigint' || classifyStatus(result).code !== 'AUTHENTICATION_FAILED') break;
      }
    }
  }
  return result;
}
