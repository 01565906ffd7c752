/** Draws the scenario of an overload drill: one traffic peak against a cluster of limited capacity. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from './plan-types.ts';

export const OVERLOAD_SEEDS = { from: 4_292_000_000, to: 4_293_000_000 } as const;

/** A `shared lock` has one name for all calls, and the other locks have one name per call. */
export const OPERATIONS = ['lock', 'shared lock', 'semaphore', 'once', 'put', 'get', 'fenced write'] as const;
const WORKLOADS = [...OPERATIONS, 'mixed'] as const;
const LOADS = [3, 1.5, 0.7] as const;
const FAULTS = ['none', 'stalls', 'stalls', 'leader crash', 'broken streams'] as const;

export type Operation = (typeof OPERATIONS)[number];

export interface OverloadScenario {
  readonly operation: (typeof WORKLOADS)[number];
  /** The rate of the calls during the peak, as a multiple of the capacity. */
  readonly load: (typeof LOADS)[number];
  /** The number of clients that share the load. */
  readonly clients: number;
  /** Whether a further client connects during the peak, and takes a share of the load. */
  readonly hasLateClient: boolean;
  readonly timeoutMs: number;
  /** The longest extra latency of a client's link in each direction. */
  readonly linkMs: number;
  readonly fault: (typeof FAULTS)[number];
}

export function isOverloadSeed(seed: number): boolean {
  return seed >= OVERLOAD_SEEDS.from && seed < OVERLOAD_SEEDS.to;
}

export function drawOverload(seed: number): OverloadScenario {
  const random = streamOf(seed, 'overload drill');
  const offset = seed - OVERLOAD_SEEDS.from;
  const timeoutMs = pick(random, [500, 500, 1_000, 2_000]);
  const hasLateClient = random.below(3) === 0;
  return {
    operation: WORKLOADS[offset % WORKLOADS.length] as OverloadScenario['operation'],
    load: LOADS[Math.floor(offset / WORKLOADS.length) % LOADS.length] as OverloadScenario['load'],
    clients: 1 + random.below(hasLateClient ? 2 : 3),
    hasLateClient,
    timeoutMs,
    linkMs: timeoutMs * pick(random, [0, 0, 0.01, 0.04]),
    fault: pick(random, FAULTS),
  };
}

/** Saves CPU time: the cluster takes no snapshots, and has followers only if one must succeed the leader. */
export function withOverload(plan: Plan): Plan {
  if (!isOverloadSeed(plan.seed)) return plan;
  return { ...plan, voters: drawOverload(plan.seed).fault === 'leader crash' ? 3 : 1, snapshotCount: 100_000 };
}
