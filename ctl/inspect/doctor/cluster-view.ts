/** The data that the doctor's checks analyze: the state of a cluster at one moment, as each member reports it. */
import type { ClusterEvent, MemberReport, MemberStatus } from '../../../client/index.ts';
import type { Deadlock } from '../deadlocks.ts';
import type { Queue } from '../grants.ts';
import type { NameConflict } from '../name-conflicts.ts';
import type { StuckReport } from '../stuck.ts';
import { jsonBytes } from '../../output/text.ts';

export interface MemberView {
  readonly id: string;
  /** The member's name, or its address or ID if it has no name yet. */
  readonly name: string;
  readonly address: string;
  readonly isLearner: boolean;
  /** Undefined if the member is unreachable or runs etcd. */
  readonly report: MemberReport | undefined;
  readonly status: MemberStatus | undefined;
  readonly events: readonly ClusterEvent[];
  /** Why the member is unreachable. Undefined if it responded. */
  readonly problem: string | undefined;
  /** Set if the member is running, but its client URLs cannot be dialed from this machine. */
  readonly relay?: Relay;
  /** The offset of the member's clock from this machine's, and the measurement error. Undefined without a `report`. */
  readonly clock: { readonly aheadMs: number; readonly errorMs: number } | undefined;
}

/** Describes a member whose state is known only through another member. */
export interface Relay {
  /** The name of the member that provided the state. */
  readonly by: string;
  /** Why the client URLs cannot be dialed. */
  readonly problem: string;
  /** Whether the member is the leader according to `by`. It replaces the role in a missing `report`. */
  readonly isLeader: boolean;
}

/** The lease of the holder of a lock that has waiters. */
export interface HeldLease {
  readonly queue: Queue;
  readonly who: string;
  readonly remainingMs: number;
  readonly grantedMs: number;
  /** The address of the client that last renewed the lease. Empty if unknown. */
  readonly caller: string;
}

export interface EndpointCluster {
  /** The `host:port`, or a description if the member was reached through a peer. */
  readonly address: string;
  readonly clusterId: string;
}

export interface ClusterView {
  /** When the data was collected, in milliseconds since the Unix epoch. */
  readonly collectedAt: number;
  readonly members: readonly MemberView[];
  /** The cluster of each endpoint that responded. */
  readonly endpoints: readonly EndpointCluster[];
  /** The locks and elections that have waiters. Empty if they could not be read, as with etcd. */
  readonly queues: readonly Queue[];
  readonly deadlocks: readonly Deadlock[];
  readonly leases: readonly HeldLease[];
  readonly conflicts: readonly NameConflict[];
  /** Undefined if the work was not checked, as with etcd. */
  readonly stuck?: StuckReport | undefined;
}

export function isReachable({ problem }: MemberView): boolean {
  return problem === undefined;
}

export function quorumSize(members: readonly MemberView[]): number {
  return Math.floor(votersOf(members).length / 2) + 1;
}

export function votersOf(members: readonly MemberView[]): readonly MemberView[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/**
 * Returns the leader according to the reachable members, even if the leader itself is unreachable from here. The report
 * with the highest term wins, because a deposed leader may not know yet that it was replaced.
 */
export function leaderOf(members: readonly MemberView[]): MemberView | undefined {
  const known = members.filter((member) => leaderIn(member) !== undefined);
  const [newest] = known.toSorted((a, b) => termOf(b) - termOf(a));
  return newest && members.find(({ id }) => id === leaderIn(newest));
}

function leaderIn({ report, status }: MemberView): string | undefined {
  return (report ?? status)?.leader;
}

export function termOf({ report, status }: MemberView): number {
  return report?.header.raftTerm ?? status?.raftTerm ?? 0;
}

export function appliedOf({ report, status }: MemberView): number {
  return report?.appliedIndex ?? status?.raftAppliedIndex ?? 0;
}

export function roleOf(member: MemberView): string {
  if (!isReachable(member)) return 'no answer';
  if (member.report !== undefined)
    return member.report.role === 'preCandidate' ? 'looks for votes' : member.report.role;
  const isLeader = member.relay?.isLeader ?? leaderIn(member) === member.id;
  return isLeader ? 'leader' : member.isLearner ? 'learner' : 'follower';
}

/** Converts a member's state to the JSON of `status`, `doctor` and `top`, with timestamps in ISO 8601 format. */
export function memberJson(member: MemberView): object {
  const { id, name, address, isLearner, problem, relay, report, status, events } = member;
  return {
    id,
    name,
    address,
    isLearner,
    role: roleOf(member),
    problem,
    relay: relay && { by: relay.by, problem: relay.problem },
    look: report && plain({ ...report, role: undefined }),
    status: status && plain({ ...status, endpoint: undefined }),
    events: events.length === 0 ? undefined : events.map((event) => plain(event)),
  };
}

function plain(value: unknown, name = ''): unknown {
  if (typeof value === 'number' && (name === 'wallTimeMs' || name === 'certificateEndsMs')) {
    return value === 0 ? undefined : new Date(value).toISOString();
  }
  if (value instanceof Uint8Array) return jsonBytes(value);
  if (Array.isArray(value)) return value.map((item) => plain(item));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item, key)]));
}
