/**
 * The access rules of the unary client RPCs. The compiler requires one for each unary method of a listed service. Streaming
 * methods authorize their own calls. Key permissions are checked after decoding.
 */
import { AuthDefinition } from '../../proto/gen/etcd/auth.ts';
import { ClusterDefinition } from '../../proto/gen/etcd/cluster.ts';
import { ElectionDefinition } from '../../proto/gen/etcd/election.ts';
import { KVDefinition } from '../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../proto/gen/etcd/lock.ts';
import { MaintenanceDefinition } from '../../proto/gen/etcd/maintenance.ts';
import { CoordinationDefinition } from '../../proto/gen/quorate/v1/coordination.ts';
import { DiagnosisDefinition } from '../../proto/gen/quorate/v1/diagnosis.ts';
import { KeyspaceDefinition } from '../../proto/gen/quorate/v1/keyspace.ts';
import { methodPath } from './call/registry.ts';
import type { AccessRule } from './call/unary-calls.ts';

type Methods = Readonly<Record<string, { readonly name: string }>>;
type Rules<M> = {
  [Key in keyof M as M[Key] extends { requestStream: false; responseStream: false } ? Key : never]: AccessRule;
};

const rules = new Map<string, AccessRule | undefined>();

function add<M extends Methods>(service: { readonly fullName: string; readonly methods: M }, of: Rules<M>): void {
  for (const [key, method] of Object.entries(service.methods))
    rules.set(methodPath(service, method), (of as Record<string, AccessRule>)[key]);
}

add(KVDefinition, {
  range: 'request',
  put: 'request',
  deleteRange: 'request',
  txn: 'request',
  compact: 'request',
});
add(LeaseDefinition, {
  leaseGrant: 'request',
  leaseRevoke: 'request',
  leaseTimeToLive: 'request',
  leaseLeases: 'request',
});
add(LockDefinition, { lock: 'request', unlock: 'request' });
add(ElectionDefinition, {
  campaign: 'request',
  proclaim: 'request',
  leader: 'request',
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
  extend: 'request',
  releaseOwned: 'request',
  proclaim: 'request',
  force: 'change',
  describe: 'request',
});
add(KeyspaceDefinition, {
  children: 'request',
  usage: 'request',
  history: 'request',
  recipes: 'request',
  findJob: 'request',
});
// In Look, Events and Collect responses, the fields that identify clients need more rights: see member/diagnosis.
add(DiagnosisDefinition, {
  look: 'userHere',
  events: 'userHere',
  renewals: 'rootHere',
  ownedLeases: 'root',
  stuck: 'userHere',
  report: 'userHere',
  revisionAges: 'userHere',
  collect: 'userHere',
});

/** Returns a method path's rule. Throws if there is none, so an unguarded unary method fails at startup. */
export function accessRuleOf(path: string): AccessRule {
  const rule = rules.get(path);
  if (rule === undefined) throw new Error(`${path} has no access rule`);
  return rule;
}
