import { type AuthMemberDeps, NodeAuthMember } from './auth/auth-member.ts';
import { NodeGrantMember } from './grant-member.ts';
import { type LeaseMemberDeps, NodeLeaseMember } from './lease-member.ts';
import { NodeSessionMember, type SessionMemberDeps } from './session-member.ts';

export type MemberServicesDeps = LeaseMemberDeps & AuthMemberDeps & Omit<SessionMemberDeps, 'leases'>;

export interface MemberServices {
  readonly leases: NodeLeaseMember;
  readonly sessions: NodeSessionMember;
  readonly grants: NodeGrantMember;
  readonly auth: NodeAuthMember;
}

/** Builds the request handlers of a member, for the server, the test cluster and the simulator. */
export function createMemberServices(deps: MemberServicesDeps): MemberServices {
  const { node, clock, clusterId, kv, sessionTtlMs } = deps;
  const leases = new NodeLeaseMember(deps);
  const sessions = new NodeSessionMember({ node, clock, clusterId, kv, leases, sessionTtlMs });
  return { leases, sessions, grants: new NodeGrantMember(deps), auth: new NodeAuthMember(deps) };
}
