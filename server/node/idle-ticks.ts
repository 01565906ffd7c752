/** Decides how long an idle node may sleep. Every deadline that the node checks on ticks must be considered here. */
import type { Raft } from '../raft/raft.ts';
import type { Leases } from './lease/leases.ts';
import { LIMITS } from './limits.ts';
import { type NodeOptions, tickMs } from './options.ts';
import type { ClusterTime } from './propose/cluster-time.ts';

export interface Deadlines {
  readonly raft: Pick<Raft, 'role' | 'idleTicks'>;
  readonly leases: Pick<Leases, 'hasWork'>;
  readonly clusterTime: Pick<ClusterTime, 'isDue'>;
  readonly options: NodeOptions;
}

/** Returns in how many ticks a deadline can be due, or 0 if one is near or any of `queues` has waiting requests. */
export function idleTicksOf(deadlines: Deadlines, queues: readonly { readonly size: number }[], now: number): number {
  if (queues.some(({ size }) => size > 0)) return 0;
  const { raft, leases, clusterTime, options } = deadlines;
  // The ticks that are replayed after a pause of the process must not take a sleeping follower to its election timeout.
  const margin = raft.role === 'leader' ? 0 : LIMITS.catchUpTicksMax;
  const ticks = Math.min(raft.idleTicks - margin, LIMITS.sleepTicksMax);
  const until = now + ticks * tickMs(options);
  return ticks < 0 || leases.hasWork(until) || clusterTime.isDue(until) ? 0 : ticks;
}
