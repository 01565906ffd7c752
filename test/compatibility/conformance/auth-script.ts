/**
 * A script of valid and invalid calls about users, roles and permissions, made by every kind of user. Each step depends
 * on the state that the earlier steps leave.
 */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../../proto/gen/etcd/election.ts';
import { KVDefinition, type MessageFns } from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { AlarmRequest_AlarmAction as AlarmAction, MaintenanceDefinition } from '../../../proto/gen/etcd/maintenance.ts';
import { Permission_Type } from '../../../proto/gen/etcd/permission.ts';

import { printable } from './printable.ts';

/** The sender of a step. `nobody` has no token and `liar` an invalid one; the others use their latest token. */
export type Who = 'nobody' | 'liar' | 'root' | 'alice' | 'bob' | 'empty';

export interface Step {
  /** A unique title, for failure messages. */
  readonly title: string;
  /** The user whose token the response contains. */
  readonly logsIn?: Who;
  readonly who: Who;
  readonly path: string;
  readonly request: Uint8Array;
  readonly answerType: MessageFns<unknown>;
}

interface Method<Message> {
  readonly name: string;
  readonly requestType: MessageFns<Message>;
  readonly responseType: unknown;
}

function step<Message>(
  who: Who,
  service: { readonly fullName: string },
  method: Method<Message>,
  request: Parameters<MessageFns<Message>['fromPartial']>[0],
): Step {
  const { requestType, responseType } = method;
  return {
    title: `${who} ${method.name} ${printable(requestType.fromPartial(request))}`,
    who,
    path: `/${service.fullName}/${method.name}`,
    request: requestType.encode(requestType.fromPartial(request)).finish(),
    answerType: responseType as MessageFns<unknown>,
  };
}

const AUTH = AuthDefinition.methods;
const KV = KVDefinition.methods;
const LEASE = LeaseDefinition.methods;
const { READ, WRITE, READWRITE } = Permission_Type;

const auth = <Message>(
  who: Who,
  method: Method<Message>,
  request: Parameters<MessageFns<Message>['fromPartial']>[0],
): Step => step(who, AuthDefinition, method, request);

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

const perm = (permType: Permission_Type, key: string, rangeEnd = '') => ({
  permType,
  key: bytes(key),
  rangeEnd: bytes(rangeEnd),
});

const logIn = (name: Who, password: string): Step => ({
  ...auth('nobody', AUTH.authenticate, { name, password }),
  logsIn: name,
});

const whileOff: readonly Step[] = [
  auth('nobody', AUTH.authStatus, {}),
  auth('nobody', AUTH.authenticate, { name: 'root', password: 'r' }),
  auth('nobody', AUTH.authDisable, {}),
  auth('nobody', AUTH.authEnable, {}),
  auth('nobody', AUTH.userAdd, { name: '', password: 'x' }),
  auth('nobody', AUTH.userAdd, { name: 'root', password: 'r' }),
  auth('nobody', AUTH.userAdd, { name: 'root', password: 'again' }),
  auth('nobody', AUTH.authEnable, {}),
  auth('nobody', AUTH.userAdd, { name: 'alice', password: 'a' }),
  auth('nobody', AUTH.userAdd, { name: 'bob', password: 'b' }),
  auth('nobody', AUTH.userAdd, { name: 'empty', password: '' }),
  auth('nobody', AUTH.userAdd, { name: 'certified', options: { noPassword: true } }),
  auth('nobody', AUTH.userGet, { name: 'alice' }),
  auth('nobody', AUTH.userGet, { name: 'ghost' }),
  auth('nobody', AUTH.userGet, { name: '' }),
  auth('liar', AUTH.userList, {}),
  auth('nobody', AUTH.userChangePassword, { name: 'ghost', password: 'x' }),
  auth('nobody', AUTH.userChangePassword, { name: 'certified', password: 'x' }),
  auth('nobody', AUTH.userDelete, { name: 'ghost' }),
  auth('nobody', AUTH.userDelete, { name: '' }),
  auth('nobody', AUTH.roleAdd, { name: '' }),
  auth('nobody', AUTH.roleAdd, { name: 'reader' }),
  auth('nobody', AUTH.roleAdd, { name: 'reader' }),
  auth('nobody', AUTH.roleAdd, { name: 'writer' }),
  auth('nobody', AUTH.roleAdd, { name: 'nothing' }),
  auth('nobody', AUTH.roleAdd, { name: 'odd' }),
  auth('nobody', AUTH.roleGet, { role: 'reader' }),
  auth('nobody', AUTH.roleGet, { role: 'ghost' }),
  auth('nobody', AUTH.roleGet, { role: 'root' }),
  auth('nobody', AUTH.roleList, {}),
  auth('nobody', AUTH.roleGrantPermission, { name: 'ghost', perm: perm(READ, 'a') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'odd', perm: perm(READ, '') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'odd', perm: perm(READ, 'b', 'b') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'odd', perm: perm(READ, 'b', 'a') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'reader', perm: perm(WRITE, 'k', 'm') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'reader', perm: perm(READ, 'k', 'm') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'reader', perm: perm(READWRITE, 'single') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'reader', perm: perm(READ, 'a') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'writer', perm: perm(WRITE, 'k', 'l') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'writer', perm: perm(WRITE, 'l', 'm') }),
  auth('nobody', AUTH.roleGrantPermission, { name: 'writer', perm: perm(READWRITE, 'x', '\0') }),
  auth('nobody', AUTH.roleGet, { role: 'reader' }),
  auth('nobody', AUTH.roleGet, { role: 'writer' }),
  auth('nobody', AUTH.roleRevokePermission, { role: 'reader', key: bytes('single'), rangeEnd: bytes('t') }),
  auth('nobody', AUTH.roleRevokePermission, { role: 'ghost', key: bytes('single') }),
  auth('nobody', AUTH.roleRevokePermission, { role: 'reader', key: bytes('single') }),
  auth('nobody', AUTH.roleGet, { role: 'reader' }),
  auth('nobody', AUTH.userGrantRole, { user: 'ghost', role: 'reader' }),
  auth('nobody', AUTH.userGrantRole, { user: 'alice', role: 'ghost' }),
  auth('nobody', AUTH.userGrantRole, { user: 'alice', role: 'writer' }),
  auth('nobody', AUTH.userGrantRole, { user: 'alice', role: 'reader' }),
  auth('nobody', AUTH.userGrantRole, { user: 'alice', role: 'reader' }),
  auth('nobody', AUTH.userGrantRole, { user: 'bob', role: 'reader' }),
  auth('nobody', AUTH.userGrantRole, { user: 'root', role: 'root' }),
  auth('nobody', AUTH.userRevokeRole, { name: 'bob', role: 'writer' }),
  auth('nobody', AUTH.userRevokeRole, { name: 'bob', role: 'ghost' }),
  auth('nobody', AUTH.userRevokeRole, { name: 'ghost', role: 'reader' }),
  auth('nobody', AUTH.userGet, { name: 'alice' }),
  auth('nobody', AUTH.roleDelete, { role: 'ghost' }),
  step('nobody', KVDefinition, KV.put, { key: bytes('k'), value: bytes('1') }),
  step('nobody', LeaseDefinition, LEASE.leaseGrant, { ID: 7n, TTL: 1000n }),
  step('nobody', KVDefinition, KV.put, { key: bytes('secret'), value: bytes('1'), lease: 7n }),
  auth('nobody', AUTH.authEnable, {}),
];

const logins: readonly Step[] = [
  auth('nobody', AUTH.authenticate, { name: 'root', password: 'wrong' }),
  auth('nobody', AUTH.authenticate, { name: 'ghost', password: 'r' }),
  auth('nobody', AUTH.authenticate, { name: '', password: '' }),
  auth('nobody', AUTH.authenticate, { name: 'certified', password: 'x' }),
  auth('liar', AUTH.authenticate, { name: 'alice', password: 'wrong' }),
  logIn('root', 'r'),
  logIn('alice', 'a'),
  logIn('bob', 'b'),
  logIn('empty', ''),
];

/** Steps for any user. Most need root, and when root runs them they change nothing that later steps depend on. */
const tries = (who: Who): readonly Step[] => [
  auth(who, AUTH.authStatus, {}),
  auth(who, AUTH.authEnable, {}),
  auth(who, AUTH.userAdd, { name: 'alice', password: 'x' }),
  auth(who, AUTH.userGet, { name: 'alice' }),
  auth(who, AUTH.userGet, { name: 'bob' }),
  auth(who, AUTH.userGet, { name: 'ghost' }),
  auth(who, AUTH.userList, {}),
  auth(who, AUTH.userDelete, { name: 'ghost' }),
  auth(who, AUTH.userDelete, { name: 'root' }),
  auth(who, AUTH.userChangePassword, { name: 'ghost', password: 'x' }),
  auth(who, AUTH.userGrantRole, { user: 'ghost', role: 'root' }),
  auth(who, AUTH.userRevokeRole, { name: 'root', role: 'root' }),
  auth(who, AUTH.userRevokeRole, { name: 'ghost', role: 'root' }),
  auth(who, AUTH.roleAdd, { name: 'reader' }),
  auth(who, AUTH.roleGet, { role: 'writer' }),
  auth(who, AUTH.roleGet, { role: 'reader' }),
  auth(who, AUTH.roleGet, { role: 'nothing' }),
  auth(who, AUTH.roleList, {}),
  auth(who, AUTH.roleDelete, { role: 'root' }),
  auth(who, AUTH.roleDelete, { role: 'ghost' }),
  auth(who, AUTH.roleGrantPermission, { name: 'odd', perm: perm(READ, '') }),
  auth(who, AUTH.roleRevokePermission, { role: 'reader', key: bytes('none') }),
  step(who, KVDefinition, KV.range, { key: bytes('k') }),
  step(who, KVDefinition, KV.range, { key: bytes('k'), serializable: true }),
  step(who, KVDefinition, KV.range, { key: bytes('k'), rangeEnd: bytes('m'), countOnly: true }),
  step(who, KVDefinition, KV.range, { key: bytes('k'), rangeEnd: bytes('m\0') }),
  step(who, KVDefinition, KV.range, { key: bytes('\0'), rangeEnd: bytes('\0') }),
  step(who, KVDefinition, KV.put, { key: bytes('k'), value: bytes('2') }),
  step(who, KVDefinition, KV.put, { key: bytes('k'), value: bytes('2'), prevKv: true }),
  step(who, KVDefinition, KV.put, { key: bytes('k'), lease: 7n }),
  step(who, KVDefinition, KV.put, { key: bytes('a'), value: bytes('2') }),
  step(who, KVDefinition, KV.deleteRange, { key: bytes('k'), rangeEnd: bytes('m') }),
  step(who, KVDefinition, KV.deleteRange, { key: bytes('x'), rangeEnd: bytes('\0'), prevKv: true }),
  step(who, KVDefinition, KV.deleteRange, { key: bytes('w'), rangeEnd: bytes('\0') }),
  step(who, KVDefinition, KV.compact, { revision: 1_000_000n }),
  step(who, LeaseDefinition, LEASE.leaseGrant, { ID: 7n, TTL: 1000n }),
  step(who, LeaseDefinition, LEASE.leaseTimeToLive, { ID: 7n, keys: true }),
  step(who, LeaseDefinition, LEASE.leaseTimeToLive, { ID: 8n }),
  step(who, LeaseDefinition, LEASE.leaseRevoke, { ID: 8n }),
  step(who, LockDefinition, LockDefinition.methods.unlock, { key: bytes('k') }),
  step(who, LockDefinition, LockDefinition.methods.lock, { name: bytes('k'), lease: 8n }),
  step(who, ElectionDefinition, ElectionDefinition.methods.leader, { name: bytes('none') }),
  step(who, ClusterDefinition, ClusterDefinition.methods.memberRemove, { ID: 99n }),
  step(who, ClusterDefinition, ClusterDefinition.methods.memberUpdate, { ID: 99n, peerURLs: ['http://127.0.0.1:1'] }),
  step(who, MaintenanceDefinition, MaintenanceDefinition.methods.alarm, { action: AlarmAction.GET }),
  step(who, MaintenanceDefinition, MaintenanceDefinition.methods.moveLeader, { targetID: 99n }),
];

const changes: readonly Step[] = [
  // A user without the root role may not change its own password.
  auth('alice', AUTH.userChangePassword, { name: 'alice', password: 'mine' }),
  auth('root', AUTH.userChangePassword, { name: 'alice', password: 'new' }),
  step('alice', KVDefinition, KV.range, { key: bytes('k') }),
  auth('alice', AUTH.userGet, { name: 'alice' }),
  logIn('alice', 'a'),
  logIn('alice', 'new'),
  step('alice', KVDefinition, KV.range, { key: bytes('k') }),
  auth('root', AUTH.userRevokeRole, { name: 'alice', role: 'reader' }),
  step('alice', KVDefinition, KV.range, { key: bytes('k') }),
  step('alice', KVDefinition, KV.put, { key: bytes('l') }),
  auth('root', AUTH.roleDelete, { role: 'writer' }),
  step('alice', KVDefinition, KV.put, { key: bytes('l') }),
  auth('root', AUTH.userGet, { name: 'alice' }),
  auth('root', AUTH.userDelete, { name: 'alice' }),
  step('alice', KVDefinition, KV.range, { key: bytes('k') }),
  auth('alice', AUTH.userList, {}),
  auth('root', AUTH.userGrantRole, { user: 'bob', role: 'root' }),
  auth('bob', AUTH.userList, {}),
  auth('bob', AUTH.userDelete, { name: 'bob' }),
  auth('bob', AUTH.userList, {}),
  auth('empty', AUTH.authDisable, {}),
  auth('root', AUTH.authDisable, {}),
  step('nobody', KVDefinition, KV.range, { key: bytes('k') }),
  step('liar', KVDefinition, KV.range, { key: bytes('k') }),
  auth('nobody', AUTH.userRevokeRole, { name: 'root', role: 'root' }),
  auth('nobody', AUTH.authEnable, {}),
  auth('nobody', AUTH.userGrantRole, { user: 'root', role: 'root' }),
  auth('nobody', AUTH.authEnable, {}),
  // This call still uses the old token.
  auth('root', AUTH.userList, {}),
  logIn('root', 'r'),
  auth('root', AUTH.userList, {}),
  auth('root', AUTH.roleList, {}),
];

export const authScript: readonly Step[] = [
  ...whileOff,
  ...logins,
  ...(['nobody', 'liar', 'empty', 'bob', 'alice', 'root'] as const).flatMap(tries),
  ...changes,
];

export interface Difference {
  readonly step: RegExp;
  readonly ours: RegExp;
  readonly reason: string;
}

const REFUSED = /^code (3|7|16): etcdserver: (user name is empty|permission denied|invalid auth token)$/;

/** The known differences from etcd 3.5. The suite fails for an entry that no step needs. */
export const DIFFERENCES: readonly Difference[] = [
  { step: /^(?!root).* AuthStatus /, ours: /authRevision: /, reason: 'etcd requires root; Quorate requires no login' },
  { step: /^(?!root).* (Compact|MoveLeader) /, ours: REFUSED, reason: 'etcd does not require root' },
  { step: /^(nobody|liar) Lease/, ours: REFUSED, reason: 'etcd does not require a login' },
  { step: / UserChangePassword /, ours: /noPassword: true/, reason: 'etcd does not report that it set no password' },
  { step: /^nobody Alarm /, ours: REFUSED, reason: 'etcd lists alarms without a login' },
  {
    step: /^liar (Lock|Unlock|Leader) /,
    ours: /^code 16: /,
    reason: 'etcd loses the status there; a login that ended has the same one everywhere',
  },
];
