/**
 * The authorization model: which user may make which call. It follows the rules of etcd and of Quorate's own API, and
 * is independent of the server's code. An authorized call may still fail for other reasons.
 */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition, type LeaderKey } from '../../../proto/gen/etcd/election.ts';
import {
  type Compare,
  Compare_CompareTarget as Target,
  type DeleteRangeRequest,
  KVDefinition,
  type MessageFns,
  type PutRequest,
  type RequestOp,
  type TxnRequest,
} from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { AlarmRequest_AlarmAction as AlarmAction, MaintenanceDefinition } from '../../../proto/gen/etcd/maintenance.ts';
import { WatchDefinition } from '../../../proto/gen/etcd/watch.ts';
import {
  CoordinationDefinition,
  type GrantAcquireRequest,
  type GrantDescribeRequest,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import { DiagnosisDefinition } from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { KeyspaceDefinition } from '../../../proto/gen/quorate/v1/keyspace.ts';
import { type Request, SessionDefinition } from '../../../proto/gen/quorate/v1/session.ts';
import { byteStringFrom as text } from '../../../server/lib/bytes.ts';
import { keysIn, keysOfName, OPEN_END, type Span } from './key-space.ts';
import type { Attached, Rights } from './rights.ts';

/** An authenticated user. */
export interface Caller {
  readonly name: string;
  readonly roles: readonly string[];
  readonly rights: Rights;
}

/** The cluster state that authorization depends on. */
export interface LeaseState {
  readonly leases: ReadonlyMap<bigint, Attached>;
  /** The lock names of each acquire attempt. */
  readonly attempts: ReadonlyMap<string, readonly string[]>;
}

/** The authorization rule of an RPC. `everybody` includes unauthenticated callers. */
export type Rule = 'everybody' | ((caller: Caller, request: Uint8Array, leaseState: LeaseState) => boolean);

const anyUser = (): boolean => true;
const rootOnly = ({ rights }: Caller): boolean => rights.isRoot;

const spanOf = ({ key, rangeEnd }: { readonly key: Buffer; readonly rangeEnd: Buffer }): Span => ({
  key: text(key),
  rangeEnd: text(rangeEnd),
});

const NOTHING: Attached = { keys: [], names: [] };

const attachedTo = ({ leases }: LeaseState, lease: bigint): Attached => leases.get(lease) ?? NOTHING;

function mayPut(
  { rights }: Caller,
  { key, prevKv, lease }: Pick<PutRequest, 'key' | 'prevKv' | 'lease'>,
  leaseState: LeaseState,
): boolean {
  const name = text(key);
  return rights.writes(name) && (!prevKv || rights.reads(name)) && rights.writesAttached(attachedTo(leaseState, lease));
}

function mayDelete({ rights }: Caller, request: DeleteRangeRequest): boolean {
  const span = spanOf(request);
  return rights.writesSpan(span) && (!request.prevKv || rights.readsSpan(span));
}

function mayCompare({ rights }: Caller, compare: Compare): boolean {
  return compare.target === Target.GRANT ? rights.readsNames([text(compare.key)]) : rights.readsSpan(spanOf(compare));
}

function mayDo(caller: Caller, { request }: RequestOp, leaseState: LeaseState): boolean {
  switch (request?.$case) {
    case 'requestRange':
      return caller.rights.readsSpan(spanOf(request.value));
    case 'requestPut':
      return mayPut(caller, request.value, leaseState);
    case 'requestDeleteRange':
      return mayDelete(caller, request.value);
    case 'requestTxn':
      return mayTransact(caller, request.value, leaseState);
    case 'requestFence':
      return caller.rights.writes(text(request.value.key)) && caller.rights.reads(text(request.value.key));
    case 'requestRelease':
      return caller.rights.writesNames([text(request.value.name)]) && mayMoveAttempt(caller, request.value, leaseState);
    case 'requestAdd':
      return mayPut(caller, { ...request.value, prevKv: true }, leaseState);
    case 'requestAppend':
    case 'requestEnqueue':
    case 'requestGroupEnqueue':
    case 'requestDispatch':
    case 'requestRerun':
    case 'requestClaim': {
      const prefix = text(request.value.prefix);
      const span = {
        key: prefix,
        rangeEnd: prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1),
      };
      const lease = 'lease' in request.value ? request.value.lease : 0n;
      if (request.$case !== 'requestAppend' && !caller.rights.readsSpan(span)) return false;
      return caller.rights.writesSpan(span) && caller.rights.writesAttached(attachedTo(leaseState, lease));
    }
    case undefined:
      return true;
  }
}

/** Both branches of a transaction must be authorized, whichever one runs. */
function mayTransact(caller: Caller, { compare, success, failure }: TxnRequest, leaseState: LeaseState): boolean {
  return (
    compare.every((each) => mayCompare(caller, each)) &&
    [...success, ...failure].every((each) => mayDo(caller, each, leaseState))
  );
}

function mayAcquire({ rights }: Caller, { names, lease }: GrantAcquireRequest, leaseState: LeaseState): boolean {
  return rights.writesNames(names.map(text)) && rights.writesAttached(attachedTo(leaseState, lease));
}

const mayMoveAttempt = (
  { rights }: Caller,
  { attempt }: { readonly attempt: string },
  leaseState: LeaseState,
): boolean => rights.writesNames(leaseState.attempts.get(attempt) ?? []);

const mayEndOrRenew = ({ rights }: Caller, { ID }: { readonly ID: bigint }, leaseState: LeaseState): boolean =>
  rights.writesAttached(attachedTo(leaseState, ID));

/** Root has granted the leases of the lease state, so no other user may revoke an empty one. */
function mayRevoke(caller: Caller, request: { readonly ID: bigint }, leaseState: LeaseState): boolean {
  const attached = leaseState.leases.get(request.ID);
  const isEmpty = attached?.keys.length === 0 && attached.names.length === 0;
  return isEmpty ? caller.rights.isRoot : mayEndOrRenew(caller, request, leaseState);
}

function maySeeLease(
  { rights }: Caller,
  { ID, keys }: { readonly ID: bigint; readonly keys: boolean },
  leaseState: LeaseState,
): boolean {
  return !keys || rights.reads(...attachedTo(leaseState, ID).keys);
}

/** etcd's lock recipe puts a key under the name's prefix with the caller's lease, and then reads the whole prefix. */
function mayQueue({ rights }: Caller, name: string, lease: bigint, leaseState: LeaseState): boolean {
  // Without a lease, the member grants one, so the key ends in an arbitrary hexadecimal ID.
  const key = `${name}/${lease === 0n ? '1' : BigInt.asUintN(64, lease).toString(16)}`;
  return rights.readsNames([name]) && rights.writes(key) && rights.writesAttached(attachedTo(leaseState, lease));
}

function mayChangeOwned({ rights }: Caller, { name }: { readonly name: Buffer }): boolean {
  return rights.writesNames([text(name)]);
}

/** Proclaim and Resign compare the leader key and then write it. */
function mayMoveLeader({ rights }: Caller, leader: LeaderKey | undefined): boolean {
  const key = text(leader?.key ?? Buffer.alloc(0));
  return rights.reads(key) && rights.writes(key);
}

/** Describing a range of names requires read access to the range itself and to the prefix of every name in it. */
function mayDescribe({ rights }: Caller, { name, rangeEnd }: GrantDescribeRequest): boolean {
  const range = spanOf({ key: name, rangeEnd });
  if (range.key !== '' && range.rangeEnd === '') return rights.readsNames([range.key]);
  const span = { key: range.key || '\0', rangeEnd: range.rangeEnd || OPEN_END };
  return rights.readsSpan(span) && rights.readsNames(keysIn(span));
}

export interface Service {
  readonly fullName: string;
}

export interface Method<Message> {
  readonly name: string;
  readonly requestType: MessageFns<Message>;
}

export function pathOf(service: Service, method: { readonly name: string }): string {
  return `/${service.fullName}/${method.name}`;
}

function rule<Message>(
  service: Service,
  method: Method<Message>,
  may: (caller: Caller, request: Message, leaseState: LeaseState) => boolean,
): readonly [string, Rule] {
  return [
    pathOf(service, method),
    (caller, bytes, leaseState) => may(caller, method.requestType.decode(bytes), leaseState),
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

export const RULES: ReadonlyMap<string, Rule> = new Map([
  rule(KVDefinition, KV.range, ({ rights }, request) => rights.readsSpan(spanOf(request))),
  rule(KVDefinition, KV.rangeStream, ({ rights }, request) => rights.readsSpan(spanOf(request))),
  rule(KVDefinition, KV.put, mayPut),
  rule(KVDefinition, KV.deleteRange, mayDelete),
  rule(KVDefinition, KV.txn, mayTransact),
  rule(KVDefinition, KV.compact, rootOnly),
  rule(WatchDefinition, WatchDefinition.methods.watch, ({ rights }, { requestUnion }) => {
    if (requestUnion?.$case !== 'createRequest') return true;
    const { key, rangeEnd } = spanOf(requestUnion.value);
    return rights.readsSpan({ key: key === '' ? '\0' : key, rangeEnd });
  }),
  rule(LeaseDefinition, LEASE.leaseGrant, anyUser),
  rule(LeaseDefinition, LEASE.leaseRevoke, mayRevoke),
  rule(LeaseDefinition, LEASE.leaseKeepAlive, mayEndOrRenew),
  rule(LeaseDefinition, LEASE.leaseTimeToLive, maySeeLease),
  rule(LeaseDefinition, LEASE.leaseLeases, anyUser),
  rule(LockDefinition, LOCK.lock, (caller, { name, lease }, leaseState) =>
    mayQueue(caller, text(name), lease, leaseState),
  ),
  rule(LockDefinition, LOCK.unlock, ({ rights }, { key }) => rights.writes(text(key))),
  rule(ElectionDefinition, ELECTION.campaign, (caller, { name, lease }, leaseState) =>
    mayQueue(caller, text(name), lease, leaseState),
  ),
  rule(
    ElectionDefinition,
    ELECTION.proclaim,
    (caller, { leader }, leaseState) =>
      mayMoveLeader(caller, leader) && caller.rights.writesAttached(attachedTo(leaseState, leader?.lease ?? 0n)),
  ),
  rule(ElectionDefinition, ELECTION.resign, (caller, { leader }) => mayMoveLeader(caller, leader)),
  rule(ElectionDefinition, ELECTION.leader, ({ rights }, { name }) => rights.readsNames([text(name)])),
  rule(ElectionDefinition, ELECTION.observe, ({ rights }, { name }) => rights.readsNames([text(name)])),
  rule(CoordinationDefinition, COORDINATION.acquire, mayAcquire),
  rule(CoordinationDefinition, COORDINATION.release, mayMoveAttempt),
  rule(CoordinationDefinition, COORDINATION.extend, mayChangeOwned),
  rule(CoordinationDefinition, COORDINATION.releaseOwned, mayChangeOwned),
  rule(CoordinationDefinition, COORDINATION.proclaim, mayMoveAttempt),
  rule(CoordinationDefinition, COORDINATION.force, rootOnly),
  rule(CoordinationDefinition, COORDINATION.describe, mayDescribe),
  rule(CoordinationDefinition, COORDINATION.observe, ({ rights }, { name }) => rights.readsNames([text(name)])),
  rule(SessionDefinition, SessionDefinition.methods.exchange, anyUser),
  // The prefixes of these requests are lock names with a slash.
  rule(KeyspaceDefinition, KEYSPACE.children, ({ rights }, { prefix }) =>
    rights.readsNames([text(prefix).slice(0, -1)]),
  ),
  rule(KeyspaceDefinition, KEYSPACE.findJob, ({ rights }, { prefix }) =>
    rights.readsNames([text(prefix).slice(0, -1)]),
  ),
  rule(KeyspaceDefinition, KEYSPACE.usage, ({ rights }, { prefix }) =>
    keysOfName(text(prefix).slice(0, -1)).some((key) => rights.reads(key)),
  ),
  rule(KeyspaceDefinition, KEYSPACE.history, ({ rights }, { key }) => rights.reads(text(key))),
  rule(KeyspaceDefinition, KEYSPACE.recipes, anyUser),
  rule(DiagnosisDefinition, DIAGNOSIS.look, anyUser),
  rule(DiagnosisDefinition, DIAGNOSIS.events, anyUser),
  rule(DiagnosisDefinition, DIAGNOSIS.collect, anyUser),
  rule(DiagnosisDefinition, DIAGNOSIS.ownedLeases, rootOnly),
  rule(DiagnosisDefinition, DIAGNOSIS.renewals, rootOnly),
  rule(DiagnosisDefinition, DIAGNOSIS.stuck, anyUser),
  rule(DiagnosisDefinition, DIAGNOSIS.report, anyUser),
  rule(DiagnosisDefinition, DIAGNOSIS.revisionAges, anyUser),
  rule(ClusterDefinition, CLUSTER.memberList, anyUser),
  rule(ClusterDefinition, CLUSTER.memberAdd, rootOnly),
  rule(ClusterDefinition, CLUSTER.memberRemove, rootOnly),
  rule(ClusterDefinition, CLUSTER.memberUpdate, rootOnly),
  rule(ClusterDefinition, CLUSTER.memberPromote, rootOnly),
  rule(
    MaintenanceDefinition,
    MAINTENANCE.alarm,
    ({ rights }, { action }) => rights.isRoot || action === AlarmAction.GET,
  ),
  rule(MaintenanceDefinition, MAINTENANCE.status, anyUser),
  rule(MaintenanceDefinition, MAINTENANCE.defragment, rootOnly),
  rule(MaintenanceDefinition, MAINTENANCE.hash, rootOnly),
  rule(MaintenanceDefinition, MAINTENANCE.hashKV, rootOnly),
  rule(MaintenanceDefinition, MAINTENANCE.snapshot, rootOnly),
  rule(MaintenanceDefinition, MAINTENANCE.moveLeader, rootOnly),
  rule(MaintenanceDefinition, MAINTENANCE.downgrade, rootOnly),
  [pathOf(AuthDefinition, AUTH.authenticate), 'everybody'],
  [pathOf(AuthDefinition, AUTH.authStatus), 'everybody'],
  rule(AuthDefinition, AUTH.authEnable, rootOnly),
  rule(AuthDefinition, AUTH.authDisable, rootOnly),
  rule(AuthDefinition, AUTH.userAdd, rootOnly),
  rule(AuthDefinition, AUTH.userGet, (caller, { name }) => caller.rights.isRoot || caller.name === name),
  rule(AuthDefinition, AUTH.userList, rootOnly),
  rule(AuthDefinition, AUTH.userDelete, rootOnly),
  rule(AuthDefinition, AUTH.userChangePassword, rootOnly),
  rule(AuthDefinition, AUTH.userGrantRole, rootOnly),
  rule(AuthDefinition, AUTH.userRevokeRole, rootOnly),
  rule(AuthDefinition, AUTH.roleAdd, rootOnly),
  rule(AuthDefinition, AUTH.roleGet, (caller, { role }) => caller.rights.isRoot || caller.roles.includes(role)),
  rule(AuthDefinition, AUTH.roleList, rootOnly),
  rule(AuthDefinition, AUTH.roleDelete, rootOnly),
  rule(AuthDefinition, AUTH.roleGrantPermission, rootOnly),
  rule(AuthDefinition, AUTH.roleRevokePermission, rootOnly),
]);

export type SessionRequest = NonNullable<Request['request']>;

/** Returns whether the caller may make this session request. */
export function maySend(caller: Caller, request: SessionRequest, leaseState: LeaseState): boolean {
  const { rights } = caller;
  switch (request.$case) {
    case 'read':
      return request.value.range === undefined || rights.readsSpan(spanOf(request.value.range));
    case 'put':
      return mayPut(caller, request.value, leaseState);
    case 'deleteRange':
      return mayDelete(caller, request.value);
    case 'txn':
      return mayTransact(caller, request.value, leaseState);
    case 'compact':
      return rights.isRoot;
    case 'leaseRevoke':
      return mayRevoke(caller, request.value, leaseState);
    case 'leaseKeepAlive':
      return mayEndOrRenew(caller, request.value, leaseState);
    case 'leaseTimeToLive':
      return maySeeLease(caller, request.value, leaseState);
    case 'grantAcquire':
      return mayAcquire(caller, request.value, leaseState);
    case 'grantRelease':
    case 'grantProclaim':
    case 'grantAwait':
      return mayMoveAttempt(caller, request.value, leaseState);
    case 'grantExtend':
    case 'grantReleaseOwned':
      return mayChangeOwned(caller, request.value);
    case 'leaseGrant':
    case 'void':
    case 'cancel':
    case 'keepSession':
      return true;
  }
}

/** Returns the leases that LeaseLeases must show to the caller. */
export function listedLeases({ rights }: Caller, { leases }: LeaseState): readonly bigint[] {
  return [...leases].filter(([, { keys }]) => rights.reads(...keys)).map(([id]) => id);
}
