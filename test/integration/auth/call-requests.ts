/**
 * Generates a random request for each RPC. Where an authorized call would reconfigure the cluster, the request is made
 * harmless, for example by naming a member that does not exist.
 */
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { ClusterDefinition } from '@quorate/proto/etcd/cluster.js';
import { ElectionDefinition } from '@quorate/proto/etcd/election.js';
import { KVDefinition } from '@quorate/proto/etcd/kv.js';
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { LockDefinition } from '@quorate/proto/etcd/lock.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  MaintenanceDefinition,
} from '@quorate/proto/etcd/maintenance.js';
import { Permission_Type } from '@quorate/proto/etcd/permission.js';
import { WatchDefinition } from '@quorate/proto/etcd/watch.js';
import { CoordinationDefinition, GrantOrder } from '@quorate/proto/quorate/v1/coordination.js';
import { DiagnosisDefinition } from '@quorate/proto/quorate/v1/diagnosis.js';
import { SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import { bytesFrom } from '../../../server/lib/bytes.js';
import { type Method, pathOf, type Service } from './call-rules.js';
import { passwordOf, SPARE, SPARE_ROLE } from './cast.js';
import type { Draw } from './draw.js';
import { OPEN_END } from './key-space.js';
import * as kv from './kv-requests.js';

type DrawRequest = (draw: Draw) => Uint8Array;

function request<Message>(
  service: Service,
  method: Method<Message>,
  make: (draw: Draw) => Parameters<Method<Message>['requestType']['fromPartial']>[0],
): readonly [string, DrawRequest] {
  const { requestType } = method;
  return [pathOf(service, method), (draw) => requestType.encode(requestType.fromPartial(make(draw))).finish()];
}

const KV = KVDefinition.methods;
const LEASE = LeaseDefinition.methods;
const LOCK = LockDefinition.methods;
const ELECTION = ElectionDefinition.methods;
const COORDINATION = CoordinationDefinition.methods;
const DIAGNOSIS = DiagnosisDefinition.methods;
const CLUSTER = ClusterDefinition.methods;
const MAINTENANCE = MaintenanceDefinition.methods;
const AUTH = AuthDefinition.methods;

const nothing = (): Record<string, never> => ({});

/** Returns an existing member's ID, except for root, whose call would otherwise take effect. */
const memberId = ({ actor }: Draw): bigint => (actor.rights.isRoot ? 99n : 3n);
/** Returns peer URLs. Those for root are invalid, so that the call has no effect. */
const urls = ({ actor }: Draw): string[] => [actor.rights.isRoot ? 'no url' : 'http://127.0.0.1:1'];

const leadership = (draw: Draw): { name: Buffer; key: Buffer; rev: bigint; lease: bigint } => {
  const name = draw.name();
  return {
    name: bytesFrom(name),
    key: bytesFrom(draw.flag() ? `${name}/m` : draw.key()),
    rev: 1n,
    lease: draw.lease(),
  };
};

export const REQUESTS: ReadonlyMap<string, DrawRequest> = new Map([
  request(KVDefinition, KV.range, kv.range),
  request(KVDefinition, KV.rangeStream, kv.range),
  request(KVDefinition, KV.put, kv.put),
  request(KVDefinition, KV.deleteRange, kv.deletion),
  request(KVDefinition, KV.txn, kv.txn),
  request(KVDefinition, KV.compact, () => ({ revision: 1n })),
  request(WatchDefinition, WatchDefinition.methods.watch, (draw) => {
    // A watch with an empty key starts at the first key.
    const span = draw.below(8) === 0 ? { key: '', rangeEnd: draw.pick(['', OPEN_END, 'b']) } : draw.span();
    const value = { ...kv.spanToWire(span), prevKv: draw.flag(), startRevision: draw.pick([0n, 1n]) };
    return { requestUnion: { $case: 'createRequest', value } };
  }),
  request(LeaseDefinition, LEASE.leaseGrant, () => ({ TTL: 2n })),
  request(LeaseDefinition, LEASE.leaseRevoke, (draw) => ({ ID: draw.lease() })),
  request(LeaseDefinition, LEASE.leaseKeepAlive, (draw) => ({ ID: draw.lease() })),
  request(LeaseDefinition, LEASE.leaseTimeToLive, (draw) => ({ ID: draw.lease(), keys: draw.flag() })),
  request(LeaseDefinition, LEASE.leaseLeases, (draw) => {
    // Create some leases, which the list must show or hide.
    for (let count = 0; count < 3; count += 1) draw.lease();
    return {};
  }),
  request(LockDefinition, LOCK.lock, (draw) => ({ name: bytesFrom(draw.name()), lease: draw.leaseOrNone() })),
  request(LockDefinition, LOCK.unlock, (draw) => ({ key: bytesFrom(draw.key()) })),
  request(ElectionDefinition, ELECTION.campaign, (draw) => ({
    name: bytesFrom(draw.name()),
    lease: draw.leaseOrNone(),
    value: Buffer.from('me'),
  })),
  request(ElectionDefinition, ELECTION.proclaim, (draw) => ({ leader: leadership(draw), value: Buffer.from('I') })),
  request(ElectionDefinition, ELECTION.resign, (draw) => ({ leader: leadership(draw) })),
  request(ElectionDefinition, ELECTION.leader, (draw) => ({ name: bytesFrom(draw.name()) })),
  request(ElectionDefinition, ELECTION.observe, (draw) => ({ name: bytesFrom(draw.name()) })),
  request(CoordinationDefinition, COORDINATION.acquire, kv.acquire),
  request(CoordinationDefinition, COORDINATION.release, (draw) => ({ attempt: draw.attempt() })),
  request(CoordinationDefinition, COORDINATION.proclaim, (draw) => ({ attempt: draw.attempt(), token: 1n })),
  request(CoordinationDefinition, COORDINATION.force, (draw) => ({ name: bytesFrom(draw.name()), token: 1n })),
  request(CoordinationDefinition, COORDINATION.describe, (draw) => {
    const { key, rangeEnd } = draw.span();
    // An empty range would reveal nothing to any user, so request a single name instead.
    const isRange = rangeEnd === OPEN_END || rangeEnd > key;
    const order = draw.pick([GrantOrder.NAME, GrantOrder.OLDEST, GrantOrder.MOST_AWAITED]);
    return { name: bytesFrom(key), rangeEnd: bytesFrom(isRange ? rangeEnd : ''), order };
  }),
  request(CoordinationDefinition, COORDINATION.observe, (draw) => ({ name: bytesFrom(draw.name()) })),
  request(SessionDefinition, SessionDefinition.methods.exchange, () => ({
    frame: { $case: 'open', value: { protocolVersion: 1 } },
  })),
  request(DiagnosisDefinition, DIAGNOSIS.look, nothing),
  request(DiagnosisDefinition, DIAGNOSIS.events, (draw) => ({ after: BigInt(draw.below(3)), limit: draw.below(3) })),
  request(DiagnosisDefinition, DIAGNOSIS.collect, (draw) => ({ eventsLimit: draw.below(3) })),
  request(DiagnosisDefinition, DIAGNOSIS.renewals, (draw) => ({ leases: [draw.lease()] })),
  request(ClusterDefinition, CLUSTER.memberList, (draw) => ({ linearizable: draw.flag() })),
  request(ClusterDefinition, CLUSTER.memberAdd, (draw) => ({ peerURLs: urls(draw), isLearner: draw.flag() })),
  request(ClusterDefinition, CLUSTER.memberRemove, (draw) => ({ ID: memberId(draw) })),
  request(ClusterDefinition, CLUSTER.memberUpdate, (draw) => ({ ID: memberId(draw), peerURLs: urls(draw) })),
  request(ClusterDefinition, CLUSTER.memberPromote, (draw) => ({ ID: memberId(draw) })),
  request(MaintenanceDefinition, MAINTENANCE.alarm, (draw) => {
    const change = draw.actor.rights.isRoot ? AlarmAction.DEACTIVATE : AlarmAction.ACTIVATE;
    return { action: draw.pick([AlarmAction.GET, change]), alarm: AlarmType.NOSPACE };
  }),
  request(MaintenanceDefinition, MAINTENANCE.status, nothing),
  request(MaintenanceDefinition, MAINTENANCE.defragment, nothing),
  request(MaintenanceDefinition, MAINTENANCE.hash, nothing),
  request(MaintenanceDefinition, MAINTENANCE.hashKV, nothing),
  request(MaintenanceDefinition, MAINTENANCE.snapshot, nothing),
  request(MaintenanceDefinition, MAINTENANCE.moveLeader, (draw) => ({ targetID: memberId(draw) })),
  request(MaintenanceDefinition, MAINTENANCE.downgrade, () => ({ version: '3.4.0' })),
  request(AuthDefinition, AUTH.authenticate, () => ({ name: 'both', password: passwordOf('both') })),
  request(AuthDefinition, AUTH.authStatus, nothing),
  request(AuthDefinition, AUTH.authEnable, nothing),
  request(AuthDefinition, AUTH.authDisable, nothing),
  request(AuthDefinition, AUTH.userAdd, (draw) => ({ name: draw.fresh('user'), password: 'new' })),
  request(AuthDefinition, AUTH.userGet, (draw) => ({ name: draw.pick([draw.actor.name, 'both', 'root']) || 'both' })),
  request(AuthDefinition, AUTH.userList, nothing),
  request(AuthDefinition, AUTH.userDelete, () => ({ name: SPARE })),
  request(AuthDefinition, AUTH.userChangePassword, () => ({ name: SPARE, password: 'other' })),
  request(AuthDefinition, AUTH.userGrantRole, () => ({ user: SPARE, role: 'root' })),
  request(AuthDefinition, AUTH.userRevokeRole, () => ({ name: SPARE, role: 'root' })),
  request(AuthDefinition, AUTH.roleAdd, (draw) => ({ name: draw.fresh('role') })),
  request(AuthDefinition, AUTH.roleGet, (draw) => ({ role: draw.pick(['reader', 'writer', 'left', 'first']) })),
  request(AuthDefinition, AUTH.roleList, nothing),
  request(AuthDefinition, AUTH.roleDelete, () => ({ role: SPARE_ROLE })),
  request(AuthDefinition, AUTH.roleGrantPermission, (draw) => ({
    name: SPARE_ROLE,
    perm: { permType: Permission_Type.READWRITE, key: bytesFrom(draw.key()) },
  })),
  request(AuthDefinition, AUTH.roleRevokePermission, (draw) => ({ role: SPARE_ROLE, key: bytesFrom(draw.key()) })),
]);
