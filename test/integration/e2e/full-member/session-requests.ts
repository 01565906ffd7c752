/** Generates session streams, as the SDK opens them, that send many requests of one kind in one batch. */
import { GrantProclaimRequest, GrantReleaseRequest } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { Request } from '../../../../proto/gen/quorate/v1/session.ts';
import { isWrite } from '../../auth/session-requests.ts';
import { type Asked, openFrame, request, requestsFrame } from '../../../server/rpc/session-client.ts';
import { lockOf } from './data.ts';
import { acquire, type Generator, revoked } from './grpc-requests.ts';
import * as kv from './kv-requests.ts';
import type { Draw } from './kv-requests.ts';
import { grpcCall, type WireCall } from './wire.ts';

export const SESSION = '/quorate.v1.Session/Exchange';
const FRAME_BYTES_MAX = 1_900_000;

type Kind = Asked['$case'];

const VALUES: { readonly [K in Kind]: (draw: Draw) => Extract<Asked, { $case: K }>['value'] } = {
  read: (draw) => ({ range: draw.pick(kv.range, kv.shortRange)(draw), consistency: undefined }),
  put: kv.put,
  deleteRange: kv.deletion,
  txn: kv.txn,
  compact: () => ({ revision: 1n, physical: true }),
  leaseGrant: () => ({ TTL: 9_000n, ID: 2n }),
  leaseRevoke: (draw) => ({ ID: revoked(draw) }),
  leaseKeepAlive: (draw) => ({ ID: draw.lease() }),
  leaseTimeToLive: () => ({ ID: 1n, keys: true }),
  void: () => ({}),
  keepSession: () => ({}),
  cancel: () => ({ number: 1n }),
  grantAcquire: acquire,
  grantRelease: () => GrantReleaseRequest.fromPartial({ attempt: 'attempt-3' }),
  grantProclaim: () => GrantProclaimRequest.fromPartial({ attempt: 'attempt-2', token: 1n }),
  grantExtend: () => ({ name: lockOf(0), owner: 'o', durationMs: 1 }),
  grantReleaseOwned: () => ({ name: lockOf(0), owner: 'o' }),
  grantAwait: () => ({
    attempt: 'attempt-4',
    name: lockOf(0),
    change: 0n,
    untilLost: true,
    untilWanted: false,
    read: [],
  }),
};

function exchange(kind: Kind, draw: Draw): WireCall {
  // TypeScript cannot infer that the value matches its kind.
  const asked = { $case: kind, value: VALUES[kind](draw) } as Asked;
  const bytes = Request.encode(request(1_000, asked, 1_000)).finish().length + 16;
  const count = Math.max(1, Math.min(draw.pick(4, 1_000), Math.floor(FRAME_BYTES_MAX / bytes)));
  const requests = Array.from({ length: count }, (_, place) =>
    request(place + 1, asked, isWrite(asked) ? place + 1 : 0),
  );
  // Large responses would take minutes to read, so the client leaves before it has them all.
  return grpcCall(SESSION, [openFrame(), requestsFrame(requests)], { leaveAfterMs: 700 });
}

export const SESSION_REQUESTS: readonly Generator[] = (Object.keys(VALUES) as Kind[]).map((kind) => [
  `${SESSION} ${kind}`,
  (draw) => exchange(kind, draw),
]);
