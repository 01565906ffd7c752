/** Finds out to which cluster a member belongs, and whether it has a leader. */
import { AUTHENTICATE, encodeLogin } from '../../wire/auth-wire.js';
import { clusterIdOfResponse } from '../../wire/cluster-id.js';
import type { CallStatus } from '../../transport/transport.js';
import type { Credentials } from '../authenticator.js';
import { classifyStatus } from '../call-faults.js';
import type { CallerOptions } from '../caller.js';

const STATUS = '/etcdserverpb.Maintenance/Status';
const AUTH_STATUS = '/etcdserverpb.Auth/AuthStatus';
const EMPTY = new Uint8Array();
const PROBE_MS = 2_000;

export interface ProbeDeps extends Pick<CallerOptions, 'connectionTo' | 'tokens'> {
  readonly auth: Credentials | undefined;
}

/** The cluster ID of a member that has a leader. `unsupported` means that the member or a proxy rejects the probe. */
export type ProbeResult = bigint | 'leaderless' | 'down' | 'unsupported';

export async function probe({ connectionTo, tokens, auth }: ProbeDeps, address: string): Promise<ProbeResult> {
  const call = (method: string, request: Uint8Array, token = {}): Promise<bigint | CallStatus> =>
    new Promise((resolve) => {
      const options = { timeoutMs: PROBE_MS, metadata: { ...token, hasleader: 'true' } };
      connectionTo(address).unary(method, request, options, (status, response) =>
        resolve((response && clusterIdOfResponse(response)) ?? status),
      );
    });
  let result = await call(STATUS, EMPTY, tokens.metadata());
  if (typeof result !== 'bigint' && ['INVALID_AUTH_TOKEN', 'PERMISSION_DENIED'].includes(classifyStatus(result).code)) {
    // A token is valid in only one cluster. Quorate serves AuthStatus without a token, but etcd 3.4 lacks that call.
    if (result.quorateCode !== undefined) result = await call(AUTH_STATUS, EMPTY);
    else if (auth !== undefined) result = await call(AUTHENTICATE, encodeLogin(auth));
  }
  if (typeof result === 'bigint') return result;
  const { code, retryable } = classifyStatus(result);
  if (code === 'NO_LEADER' || code === 'LEADER_CHANGED') return 'leaderless';
  return retryable ? 'down' : 'unsupported';
}
