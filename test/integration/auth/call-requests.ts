/**
 * Generates a random request for each RPC. Where an authorized call would reconfigure the cluster, the request is made
 * harmless, for example by naming a member that does not exist.
 */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../../proto/gen/etcd/election.ts';
import { KVDefinition } from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  MaintenanceDefinition,
} from '../../../proto/gen/etcd/maintenance.ts';
import { Permission_Type } from '../../../proto/gen/etcd/permission.ts';
import { WatchDefinition } from '../../../proto/gen/etcd/watch.ts';
import { CoordinationDefinition, GrantOrder } from '../../../proto/gen/quorate/v1/coordination.ts';
import { DiagnosisDefinition } from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { KeyspaceDefinition } from '../../../proto/gen/quorate/v1/keyspace.ts';
import { SessionDefinition } from '../../../proto/gen/quorate/v1/session.ts';
import { bytesFrom } from '../../../server/lib/bytes.ts';
import { type Method, pathOf, type Service } from './call-rules.ts';
import { passwordOf, SPARE, SPARE_ROLE } from './accounts.ts';
import type { ArgumentGenerator } from './argument-generator.ts';
import { OPEN_END } from './key-space.ts';
import * as kv from './kv-requests.ts';

type DrawRequest = (generator: ArgumentGenerator) => Uint8Array;

function request<Message>(
  service: Service,
  method: Method<Message>,
  make: (generator: ArgumentGenerator) => Parameters<Method<Message>['requestType']['fromPartial']>[0],
): readonly [string, DrawRequest] {
  const { requestType } = method;
  return [
    pathOf(service, method),
    (generator) => requestType.encode(requestType.fromPartial(make(generator))).finish(),
  ];
}

const KV = KVDefinition.methods;
const LEASE = LeaseDefinition.methods;
const LOCK = LockDefinition.methods;
const ELECTION = ElectionDefinition.methods;
const COORDINATION = CoordinationDefinition.methods;
const DIAGNOSIS = DiagnosisDefinition.methods;
const KEYSPACE = KeyspaceDefinition.methods;
const CLUSTER = ClusterDefinition.methods;
const MAINTENANCE = MaintenanceDefinition.methods;
const AUTH = AuthDefinition.methods;

const nothing = (): Record<string, never> => ({});

/** Returns an existing member's ID, except for root, whose call would otherwise take effect. */
const memberId = ({ user }: ArgumentGenerator): bigint => (user.rights.isRoot ? 99n : 3n);
/** Returns peer URLs. Those for root are invalid, so that the call has no effect. */
const urls = ({ user }: ArgumentGenerator): string[] => [user.rights.isRoot ? 'no url' : 'http://127.0.0.1:1'];

const leadership = (generator: ArgumentGenerator): { name: Buffer; key: Buffer; rev: bigint; lease: bigint } => {
  const name = generator.name();
  return {
    name: bytesFrom(name),
    key: bytesFrom(generator.flag() ? `${name}/m` : generator.key()),
    rev: 1n,
    lease: generator.lease(),
  };
};

export const REQUESTS: ReadonlyMap<string, DrawRequest> = new Map([
  request(KVDefinition, KV.range, kv.range),
  request(KVDefinition, KV.rangeStream, kv.range),
  request(KVDefinition, KV.put, kv.put),
  request(KVDefinition, KV.deleteRange, kv.deletion),
  request(KVDefinition, KV.txn, kv.txn),
  request(KVDefinition, KV.compact, () => ({ revision: 1n })),
  request(WatchDefinition, WatchDefinition.methods.watch, (generator) => {
    // A watch with an empty key starts at the first key.
    const span =
      generator.below(8) === 0 ? { key: '', rangeEnd: generator.pick(['', OPEN_END, 'b']) } : generator.span();
    const value = { ...kv.spanToWire(span), prevKv: generator.flag(), startRevision: generator.pick([0n, 1n]) };
    return { requestUnion: { $case: 'createRequest', value } };
  }),
  request(LeaseDefinition, LEASE.leaseGrant, () => ({ TTL: 2n })),
  request(LeaseDefinition, LEASE.leaseRevoke, (generator) => ({ ID: generator.lease() })),
  request(LeaseDefinition, LEASE.leaseKeepAlive, (generator) => ({ ID: generator.lease() })),
  request(LeaseDefinition, LEASE.leaseTimeToLive, (generator) => ({ ID: generator.lease(), keys: generator.flag() })),
  request(LeaseDefinition, LEASE.leaseLeases, (generator) => {
    // Create some leases, which the list must show or hide.
    for (let count = 0; count < 3; count += 1) generator.lease();
    return {};
  }),
  request(LockDefinition, LOCK.lock, (generator) => ({
    name: bytesFrom(generator.name()),
    lease: generator.leaseOrNone(),
  })),
  request(LockDefinition, LOCK.unlock, (generator) => ({ key: bytesFrom(generator.key()) })),
  request(ElectionDefinition, ELECTION.campaign, (generator) => ({
    name: bytesFrom(generator.name()),
    lease: generator.leaseOrNone(),
    value: Buffer.from('me'),
  })),
  request(ElectionDefinition, ELECTION.proclaim, (generator) => ({
    leader: leadership(generator),
    value: Buffer.from('I'),
  })),
  request(ElectionDefinition, ELECTION.resign, (generator) => ({ leader: leadership(generator) })),
  request(ElectionDefinition, ELECTION.leader, (generator) => ({ name: bytesFrom(generator.name()) })),
  request(ElectionDefinition, ELECTION.observe, (generator) => ({ name: bytesFrom(generator.name()) })),
  request(CoordinationDefinition, COORDINATION.acquire, kv.acquire),
  request(CoordinationDefinition, COORDINATION.release, (generator) => ({ attempt: generator.attempt() })),
  request(CoordinationDefinition, COORDINATION.extend, (generator) => ({
    name: bytesFrom(generator.name()),
    owner: 'o',
    durationMs: 1,
  })),
  request(CoordinationDefinition, COORDINATION.releaseOwned, (generator) => ({
    name: bytesFrom(generator.name()),
    owner: 'o',
  })),
  request(CoordinationDefinition, COORDINATION.proclaim, (generator) => ({ attempt: generator.attempt(), token: 1n })),
  request(CoordinationDefinition, COORDINATION.force, (generator) => ({
    name: bytesFrom(generator.name()),
    token: 1n,
  })),
  request(CoordinationDefinition, COORDINATION.describe, (generator) => {
    const { key, rangeEnd } = generator.span();
    // An empty range would reveal nothing to any user, so request a single name instead.
    const isRange = rangeEnd === OPEN_END || rangeEnd > key;
    const order = generator.pick([GrantOrder.NAME, GrantOrder.OLDEST, GrantOrder.MOST_AWAITED]);
    return { name: bytesFrom(key), rangeEnd: bytesFrom(isRange ? rangeEnd : ''), order };
  }),
  request(CoordinationDefinition, COORDINATION.observe, (generator) => ({ name: bytesFrom(generator.name()) })),
  request(SessionDefinition, SessionDefinition.methods.exchange, () => ({
    frame: { $case: 'open', value: { protocolVersion: 1 } },
  })),
  request(KeyspaceDefinition, KEYSPACE.children, (generator) => ({ prefix: bytesFrom(`${generator.name()}/`) })),
  request(KeyspaceDefinition, KEYSPACE.usage, (generator) => ({ prefix: bytesFrom(`${generator.name()}/`) })),
  request(KeyspaceDefinition, KEYSPACE.history, (generator) => ({ key: bytesFrom(generator.key()) })),
  request(KeyspaceDefinition, KEYSPACE.findJob, (generator) => ({ prefix: bytesFrom(`${generator.name()}/`) })),
  request(KeyspaceDefinition, KEYSPACE.recipes, () => ({ directory: 'queue/' })),
  request(DiagnosisDefinition, DIAGNOSIS.look, nothing),
  request(DiagnosisDefinition, DIAGNOSIS.stuck, nothing),
  request(DiagnosisDefinition, DIAGNOSIS.report, nothing),
  request(DiagnosisDefinition, DIAGNOSIS.revisionAges, (generator) => ({ revisions: [BigInt(generator.below(9))] })),
  request(DiagnosisDefinition, DIAGNOSIS.events, (generator) => ({
    after: BigInt(generator.below(3)),
    limit: generator.below(3),
  })),
  request(DiagnosisDefinition, DIAGNOSIS.collect, (generator) => ({ eventsLimit: generator.below(3) })),
  request(DiagnosisDefinition, DIAGNOSIS.ownedLeases, () => ({ owner: 'user:root', idsOnly: false })),
  request(DiagnosisDefinition, DIAGNOSIS.renewals, (generator) => ({ leases: [generator.lease()] })),
  request(ClusterDefinition, CLUSTER.memberList, (generator) => ({ linearizable: generator.flag() })),
  request(ClusterDefinition, CLUSTER.memberAdd, (generator) => ({
    peerURLs: urls(generator),
    isLearner: generator.flag(),
  })),
  request(ClusterDefinition, CLUSTER.memberRemove, (generator) => ({ ID: memberId(generator) })),
  request(ClusterDefinition, CLUSTER.memberUpdate, (generator) => ({
    ID: memberId(generator),
    peerURLs: urls(generator),
  })),
  request(ClusterDefinition, CLUSTER.memberPromote, (generator) => ({ ID: memberId(generator) })),
  request(MaintenanceDefinition, MAINTENANCE.alarm, (generator) => {
    const change = generator.user.rights.isRoot ? AlarmAction.DEACTIVATE : AlarmAction.ACTIVATE;
    return { action: generator.pick([AlarmAction.GET, change]), alarm: AlarmType.NOSPACE };
  }),
  request(MaintenanceDefinition, MAINTENANCE.status, nothing),
  request(MaintenanceDefinition, MAINTENANCE.defragment, nothing),
  request(MaintenanceDefinition, MAINTENANCE.hash, nothing),
  request(MaintenanceDefinition, MAINTENANCE.hashKV, nothing),
  request(MaintenanceDefinition, MAINTENANCE.snapshot, nothing),
  request(MaintenanceDefinition, MAINTENANCE.moveLeader, (generator) => ({ targetID: memberId(generator) })),
  request(MaintenanceDefinition, MAINTENANCE.downgrade, () => ({ version: '3.4.0' })),
  request(AuthDefinition, AUTH.authenticate, () => ({ name: 'both', password: passwordOf('both') })),
  request(AuthDefinition, AUTH.authStatus, nothing),
  request(AuthDefinition, AUTH.authEnable, nothing),
  request(AuthDefinition, AUTH.authDisable, nothing),
  request(AuthDefinition, AUTH.userAdd, (generator) => ({ name: generator.fresh('user'), password: 'new' })),
  request(AuthDefinition, AUTH.userGet, (generator) => ({
    name: generator.pick([generator.user.name, 'both', 'root']) || 'both',
  })),
  request(AuthDefinition, AUTH.userList, nothing),
  request(AuthDefinition, AUTH.userDelete, () => ({ name: SPARE })),
  request(AuthDefinition, AUTH.userChangePassword, () => ({ name: SPARE, password: 'other' })),
  request(AuthDefinition, AUTH.userGrantRole, () => ({ user: SPARE, role: 'root' })),
  request(AuthDefinition, AUTH.userRevokeRole, () => ({ name: SPARE, role: 'root' })),
  request(AuthDefinition, AUTH.roleAdd, (generator) => ({ name: generator.fresh('role') })),
  request(AuthDefinition, AUTH.roleGet, (generator) => ({
    role: generator.pick(['reader', 'writer', 'left', 'first']),
  })),
  request(AuthDefinition, AUTH.roleList, nothing),
  request(AuthDefinition, AUTH.roleDelete, () => ({ role: SPARE_ROLE })),
  request(AuthDefinition, AUTH.roleGrantPermission, (generator) => ({
    name: SPARE_ROLE,
    perm: { permType: Permission_Type.READWRITE, key: bytesFrom(generator.key()) },
  })),
  request(AuthDefinition, AUTH.roleRevokePermission, (generator) => ({
    role: SPARE_ROLE,
    key: bytesFrom(generator.key()),
  })),
]);
