/**
 * The access rules of the client RPCs. The compiler requires one for each method of a listed service. Only unary calls
 * are checked against them: streams authorize themselves. Key permissions are checked after decoding.
 */
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { ClusterDefinition } from '@quorate/proto/etcd/cluster.js';
import { ElectionDefinition } from '@quorate/proto/etcd/election.js';
import { KVDefinition } from '@quorate/proto/etcd/kv.js';
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { LockDefinition } from '@quorate/proto/etcd/lock.js';
import { MaintenanceDefinition } from '@quorate/proto/etcd/maintenance.js';
import { WatchDefinition } from '@quorate/proto/etcd/watch.js';
import { CoordinationDefinition } from '@quorate/proto/quorate/v1/coordination.js';
import { DiagnosisDefinition } from '@quorate/proto/quorate/v1/diagnosis.js';
import { SessionDefinition } from '@quorate/proto/quorate/v1/session.js';
import type { AccessRule } from './call/unary-calls.js';

interface Service {
  readonly fullName: string;
  readonly methods: Readonly<Record<string, { readonly name: string }>>;
}

const rules = new Map<string, AccessRule>();

function add<S extends Service>(service: S, of: Readonly<Record<keyof S['methods'], AccessRule>>): void {
  for (const [key, { name }] of Object.entries(service.methods))
    rules.set(`/${service.fullName}/${name}`, of[key as keyof S['methods']]);
}

add(KVDefinition, {
  range: 'request',
  rangeStream: 'request',
  put: 'request',
  deleteRange: 'request',
  txn: 'request',
  compact: 'request',
});
add(WatchDefinition, { watch: 'request' });
add(LeaseDefinition, {
  leaseGrant: 'request',
  leaseRevoke: 'request',
  leaseKeepAlive: 'request',
  leaseTimeToLive: 'request',
  leaseLeases: 'request',
});
add(LockDefinition, { lock: 'request', unlock: 'request' });
add(ElectionDefinition, {
  campaign: 'request',
  proclaim: 'request',
  leader: 'request',
  observe: 'request',
  resign: 'request',
});
add(ClusterDefinition, {
  memberAdd: 'change',
  memberRemove: 'change',
  memberUpdate: 'change',
  memberList: 'user',
  memberPromote: 'change',
});
add(MaintenanceDefinition, {
  // Any user may list alarms, but changing them needs root: see maintenance-service.ts.
  alarm: 'request',
  status: 'user',
  defragment: 'change',
  hash: 'root',
  hashKV: 'root',
  snapshot: 'change',
  moveLeader: 'change',
  downgrade: 'change',
});
add(AuthDefinition, {
  authEnable: 'change',
  authDisable: 'change',
  authStatus: 'anybody',
  authenticate: 'anybody',
  userAdd: 'change',
  userGet: 'request',
  userList: 'root',
  userDelete: 'change',
  userChangePassword: 'change',
  userGrantRole: 'change',
  userRevokeRole: 'change',
  roleAdd: 'change',
  roleGet: 'request',
  roleList: 'root',
  roleDelete: 'change',
  roleGrantPermission: 'change',
  roleRevokePermission: 'change',
});
add(CoordinationDefinition, {
  acquire: 'request',
  release: 'request',
  proclaim: 'request',
  force: 'change',
  observe: 'request',
  describe: 'request',
});
// In Look and Events responses, only root sees the fields that identify clients: see member/diagnosis.
add(DiagnosisDefinition, { look: 'userHere', events: 'userHere', renewals: 'rootHere' });
add(SessionDefinition, { exchange: 'request' });

/** Returns a method path's rule. Throws if there is none, so an unguarded unary method fails at startup. */
export function accessRuleOf(path: string): AccessRule {
  const rule = rules.get(path);
  if (rule === undefined) throw new Error(`${path} has no access rule`);
  return rule;
}
