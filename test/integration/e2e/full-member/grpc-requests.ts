/** Generates a valid request for every RPC. A request that would reconfigure the cluster names nothing that exists. */
import { AuthDefinition } from '../../../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../../../proto/gen/etcd/election.ts';
import { KVDefinition } from '../../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../../proto/gen/etcd/lock.ts';
import { MaintenanceDefinition } from '../../../../proto/gen/etcd/maintenance.ts';
import { WatchDefinition } from '../../../../proto/gen/etcd/watch.ts';
import { CoordinationDefinition, GrantAcquireRequest } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { DiagnosisDefinition } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import { KeyspaceDefinition } from '../../../../proto/gen/quorate/v1/keyspace.ts';
import { type Method, pathOf, type Service } from '../../auth/call-rules.ts';
import { ALL_KEYS, encoded, LEASES, lockOf, type PartialOf, ROLE, ROOT } from './data.ts';
import * as kv from './kv-requests.ts';
import type { Draw } from './kv-requests.ts';
import { grpcCall, type WireCall } from './wire.ts';

export type Generator = readonly [name: string, (draw: Draw) => WireCall];

/** How long the client stays on a stream that never ends. */
export const STAY = { leaveAfterMs: 500 } as const;

function rpc<Message>(
  service: Service,
  method: Method<Message>,
  make: (draw: Draw) => PartialOf<Message> = () => ({}) as PartialOf<Message>,
  rest: Partial<WireCall> = {},
): Generator {
  const path = pathOf(service, method);
  return [path, (draw) => grpcCall(path, [encoded(method.requestType, make(draw))], rest)];
}

/** Like `rpc`, for a call that waits for a lock. The member ends it at its deadline. */
function waitingRpc<Message>(...parameters: Parameters<typeof rpc<Message>>): Generator {
  return withHeaders(rpc(...parameters), { 'grpc-timeout': '1S' });
}

function withHeaders([path, make]: Generator, headers: WireCall['headers']): Generator {
  const changed = (call: WireCall): WireCall => ({ ...call, headers: { ...call.headers, ...headers } });
  return [path, (draw) => changed(make(draw))];
}

const KV = KVDefinition.methods;
const LEASE = LeaseDefinition.methods;
const ELECTION = ElectionDefinition.methods;
const COORDINATION = CoordinationDefinition.methods;
const DIAGNOSIS = DiagnosisDefinition.methods;
const KEYSPACE = KeyspaceDefinition.methods;
const CLUSTER = ClusterDefinition.methods;
const MAINTENANCE = MaintenanceDefinition.methods;
const AUTH = AuthDefinition.methods;

/** As the name of a lock or an election, it has all keys of the fill in its queue. */
const QUEUE = Buffer.from('k');
const NO_MEMBER = 99n;
const leader = { name: QUEUE, key: Buffer.from('k/none'), rev: 1n, lease: 2n };

export const revoked = (draw: Draw): bigint => (draw.isDestructive ? 1n : BigInt(LEASES + 1));

export function acquire(draw: Draw): GrantAcquireRequest {
  const attempt = `draw-${draw.random.below(1_000_000)}`;
  const [metadata, value] = [Buffer.alloc(4_096), Buffer.alloc(4_096)];
  return GrantAcquireRequest.fromPartial({ attempt, names: [lockOf(0)], lease: 2n, metadata, value });
}

export const GRPC_REQUESTS: readonly Generator[] = [
  rpc(KVDefinition, KV.range, kv.range),
  rpc(KVDefinition, KV.range, kv.shortRange),
  rpc(KVDefinition, KV.rangeStream, (draw) => ({ ...kv.range(draw), sortOrder: 0, sortTarget: 0, limit: 20n })),
  rpc(KVDefinition, KV.put, kv.put),
  rpc(KVDefinition, KV.deleteRange, kv.deletion),
  rpc(KVDefinition, KV.txn, kv.txn),
  rpc(KVDefinition, KV.txn, kv.readTxn),
  rpc(KVDefinition, KV.txn, kv.repetitiveTxn),
  rpc(KVDefinition, KV.compact, (draw) => ({ revision: BigInt(draw.isDestructive ? draw.revision : 1) })),
  rpc(
    WatchDefinition,
    WatchDefinition.methods.watch,
    (draw) => {
      const value = { ...ALL_KEYS, prevKv: draw.flag(), startRevision: draw.anyRevision() };
      return { requestUnion: { $case: 'createRequest' as const, value } };
    },
    STAY,
  ),
  rpc(LeaseDefinition, LEASE.leaseGrant, () => ({ TTL: 9_000n })),
  rpc(LeaseDefinition, LEASE.leaseRevoke, (draw) => ({ ID: revoked(draw) })),
  rpc(LeaseDefinition, LEASE.leaseKeepAlive, (draw) => ({ ID: draw.lease() })),
  rpc(LeaseDefinition, LEASE.leaseTimeToLive, () => ({ ID: 1n, keys: true })),
  rpc(LeaseDefinition, LEASE.leaseLeases),
  waitingRpc(LockDefinition, LockDefinition.methods.lock, () => ({ name: Buffer.from('etcd-lock'), lease: 2n })),
  rpc(LockDefinition, LockDefinition.methods.unlock, () => ({ key: Buffer.from('etcd-lock/2') })),
  waitingRpc(ElectionDefinition, ELECTION.campaign, (draw) => ({ name: lockOf(0), lease: 2n, value: draw.value() })),
  rpc(ElectionDefinition, ELECTION.proclaim, (draw) => ({ leader, value: draw.value() })),
  rpc(ElectionDefinition, ELECTION.resign, () => ({ leader })),
  rpc(ElectionDefinition, ELECTION.leader, () => ({ name: QUEUE })),
  waitingRpc(ElectionDefinition, ELECTION.observe, () => ({ name: QUEUE })),
  waitingRpc(CoordinationDefinition, COORDINATION.acquire, acquire),
  rpc(CoordinationDefinition, COORDINATION.release, () => ({ attempt: 'attempt-1' })),
  rpc(CoordinationDefinition, COORDINATION.extend, () => ({ name: lockOf(0), owner: 'o', durationMs: 1 })),
  rpc(CoordinationDefinition, COORDINATION.releaseOwned, () => ({ name: lockOf(0), owner: 'o' })),
  rpc(CoordinationDefinition, COORDINATION.proclaim, () => ({ attempt: 'attempt-2', token: 1n })),
  rpc(CoordinationDefinition, COORDINATION.force, () => ({ name: lockOf(0), token: 1n })),
  rpc(CoordinationDefinition, COORDINATION.describe, (draw) => ({ order: draw.pick(0, 1, 2), limit: draw.pick(0, 2) })),
  rpc(CoordinationDefinition, COORDINATION.observe, () => ({ name: lockOf(0) }), { ...STAY, isLeftOpen: true }),
  rpc(KeyspaceDefinition, KEYSPACE.children),
  rpc(KeyspaceDefinition, KEYSPACE.usage, () => ({ depth: 100 })),
  rpc(KeyspaceDefinition, KEYSPACE.history, () => ({ key: Buffer.from('k') })),
  rpc(KeyspaceDefinition, KEYSPACE.findJob, () => ({ prefix: Buffer.from('queue/q/'), id: Buffer.from('a') })),
  rpc(KeyspaceDefinition, KEYSPACE.recipes, () => ({ directory: 'queue/' })),
  rpc(DiagnosisDefinition, DiagnosisDefinition.methods.ownedLeases, () => ({ owner: 'user:root' })),
  rpc(DiagnosisDefinition, DIAGNOSIS.look),
  rpc(DiagnosisDefinition, DIAGNOSIS.stuck),
  rpc(DiagnosisDefinition, DIAGNOSIS.report),
  rpc(DiagnosisDefinition, DIAGNOSIS.revisionAges),
  rpc(DiagnosisDefinition, DIAGNOSIS.events),
  rpc(DiagnosisDefinition, DIAGNOSIS.collect, () => ({ eventsLimit: 1_000 })),
  rpc(DiagnosisDefinition, DIAGNOSIS.renewals, (draw) => ({
    leases: Array.from({ length: draw.pick(10, 300_000) }, () => 1n),
  })),
  rpc(ClusterDefinition, CLUSTER.memberList),
  rpc(ClusterDefinition, CLUSTER.memberAdd, () => ({ peerURLs: ['no url'] })),
  rpc(ClusterDefinition, CLUSTER.memberRemove, () => ({ ID: NO_MEMBER })),
  rpc(ClusterDefinition, CLUSTER.memberUpdate, () => ({ ID: NO_MEMBER, peerURLs: ['no url'] })),
  rpc(ClusterDefinition, CLUSTER.memberPromote, () => ({ ID: NO_MEMBER })),
  rpc(MaintenanceDefinition, MAINTENANCE.alarm),
  rpc(MaintenanceDefinition, MAINTENANCE.status),
  rpc(MaintenanceDefinition, MAINTENANCE.defragment),
  rpc(MaintenanceDefinition, MAINTENANCE.hash),
  rpc(MaintenanceDefinition, MAINTENANCE.hashKV, (draw) => ({ revision: draw.anyRevision() })),
  rpc(MaintenanceDefinition, MAINTENANCE.snapshot, undefined, { leaveAfterMs: 2_000 }),
  rpc(MaintenanceDefinition, MAINTENANCE.moveLeader, () => ({ targetID: NO_MEMBER })),
  rpc(MaintenanceDefinition, MAINTENANCE.downgrade, () => ({ version: '3.4.0' })),
  rpc(AuthDefinition, AUTH.authenticate, () => ROOT),
  rpc(AuthDefinition, AUTH.authenticate, (draw) => ({ name: 'u1', password: 'p'.repeat(draw.pick(8, 1_000_000)) })),
  rpc(AuthDefinition, AUTH.authStatus),
  rpc(AuthDefinition, AUTH.authEnable),
  // Without a valid token, so that authentication stays enabled.
  withHeaders(rpc(AuthDefinition, AUTH.authDisable), { token: 'none', authorization: 'none' }),
  rpc(AuthDefinition, AUTH.userAdd, (draw) => ({ name: `u${draw.random.below(9)}`, options: { noPassword: true } })),
  rpc(AuthDefinition, AUTH.userGet, () => ({ name: 'u1' })),
  rpc(AuthDefinition, AUTH.userList),
  rpc(AuthDefinition, AUTH.userDelete, () => ({ name: 'u2' })),
  rpc(AuthDefinition, AUTH.userChangePassword, () => ({ name: 'u1', password: 'new' })),
  rpc(AuthDefinition, AUTH.userGrantRole, () => ({ user: 'u1', role: ROLE })),
  rpc(AuthDefinition, AUTH.userRevokeRole, () => ({ name: 'u1', role: ROLE })),
  rpc(AuthDefinition, AUTH.roleAdd, (draw) => ({ name: `r${draw.random.below(9)}` })),
  rpc(AuthDefinition, AUTH.roleGet, () => ({ role: ROLE })),
  rpc(AuthDefinition, AUTH.roleList),
  rpc(AuthDefinition, AUTH.roleDelete, () => ({ role: 'r2' })),
  rpc(AuthDefinition, AUTH.roleGrantPermission, () => ({ name: ROLE, perm: { key: Buffer.alloc(60_000, 'p') } })),
  rpc(AuthDefinition, AUTH.roleRevokePermission, (draw) => ({ role: ROLE, key: draw.key() })),
];
