/** How the members of a cluster are at one moment, each as it says itself. */
import type { ClusterEvent, MemberReport, MemberStatus } from '@quorate/client';
import type { Circle } from '../cluster/deadlocks.js';
import type { Queue } from '../cluster/grants.js';

export interface MemberView {
  readonly id: string;
  /** What people call it: its name, or where it was asked. */
  readonly name: string;
  readonly address: string;
  readonly isLearner: boolean;
  /** Undefined: it did not answer, or is a member of etcd or an older release. */
  readonly look: MemberReport | undefined;
  readonly status: MemberStatus | undefined;
  readonly events: readonly ClusterEvent[];
  /** Why it did not answer. Undefined: it did. */
  readonly problem: string | undefined;
  /** By how much its clock is ahead of this machine's, and how sure that is. Undefined: it did not say. */
  readonly clock: { readonly aheadMs: number; readonly errorMs: number } | undefined;
}

/** A holder that others wait for, and the lease that it lives by. */
export interface HeldLease {
  readonly queue: Queue;
  readonly who: string;
  readonly remainingMs: number;
  readonly grantedMs: number;
  /** The address of the client that renewed it last; '': nobody knows. */
  readonly caller: string;
}

export interface Picture {
  /** Milliseconds since 1970. */
  readonly takenAt: number;
  readonly members: readonly MemberView[];
  /** Endpoints that belong to another cluster. */
  readonly strangers: readonly string[];
  /** Undefined: the members keep no locks. */
  readonly queues: readonly Queue[] | undefined;
  readonly circles: readonly Circle[];
  readonly leases: readonly HeldLease[];
}

export function answers({ problem }: MemberView): boolean {
  return problem === undefined;
}

/** How many votes an election or a write takes. */
export function majorityOf(members: readonly MemberView[]): number {
  return Math.floor(votersOf(members).length / 2) + 1;
}

export function votersOf(members: readonly MemberView[]): readonly MemberView[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/**
 * As those say who answer: it may not answer here, and lead all the same. One that was deposed may not know it yet, so the newest term
 * counts.
 */
export function leaderOf(members: readonly MemberView[]): MemberView | undefined {
  const known = members.filter((member) => leaderIn(member) !== undefined);
  const [newest] = known.toSorted((a, b) => termOf(b) - termOf(a));
  return newest && members.find(({ id }) => id === leaderIn(newest));
}

function leaderIn({ look, status }: MemberView): string | undefined {
  return (look ?? status)?.leader;
}

export function termOf({ look, status }: MemberView): number {
  return look?.header.raftTerm ?? status?.raftTerm ?? 0;
}

export function appliedOf({ look, status }: MemberView): number {
  return look?.appliedIndex ?? status?.raftAppliedIndex ?? 0;
}

export function roleOf(member: MemberView): string {
  if (!answers(member)) return 'no answer';
  if (member.look !== undefined) return member.look.role === 'preCandidate' ? 'looks for votes' : member.look.role;
  return leaderIn(member) === member.id ? 'leader' : member.isLearner ? 'learner' : 'follower';
}
