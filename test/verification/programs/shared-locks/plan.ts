/** A program in which several processes run the steps of workflows that share one expiring lock. Times are virtual ms. */
import { chance, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { withoutOneItem } from '../shrink.ts';

const FAULT_KINDS = ['down', 'quorum', 'path', 'isolate', 'isolate', 'pause', 'kill'] as const;
const FAULTS_MAX = 4;

export interface Fault {
  readonly kind: (typeof FAULT_KINDS)[number];
  /** The time without a fault before this one. */
  readonly after: number;
  readonly ms: number;
  /** Selects the process, modulo their number. */
  readonly target: number;
}

export interface Plan {
  readonly seed: number;
  readonly members: number;
  readonly processes: number;
  /** The number of workflows that compete for the lock. Each has its own owner ID. */
  readonly workflows: number;
  /** All requests use this duration, so that no extension shortens the lock. */
  readonly duration: number;
  readonly timeout: number;
  readonly lockDelay: number;
  /** The probability that a process loses the response to its acquire request, and is then cut off beyond its timeout. */
  readonly lostReplies: number;
  readonly faults: readonly Fault[];
}

export function drawPlan(seed: number): Plan {
  const random = streamOf(seed, 'shared locks');
  const drawFault = (): Fault => ({
    kind: pick(random, FAULT_KINDS),
    after: random.below(15_000),
    ms: pick(random, [1_500, 6_000, 24_000]),
    target: random.below(12),
  });
  return {
    seed,
    members: chance(random, 0.25) ? 3 : 1,
    processes: pick(random, [3, 3, 4]),
    workflows: pick(random, [2, 2, 3]),
    duration: pick(random, [2_000, 8_000, 30_000, 30_000]),
    timeout: pick(random, [300, 2_000, 2_000, 5_000]),
    lockDelay: pick(random, [0, 0, 0, 1_000]),
    lostReplies: pick(random, [0, 0.2, 0.4]),
    faults: Array.from({ length: 1 + random.below(FAULTS_MAX) }, drawFault),
  };
}

export function smallerPlans(plan: Plan): readonly Plan[] {
  return [
    ...(plan.members > 1 ? [{ ...plan, members: 1 }] : []),
    ...withoutOneItem(plan.faults).map((faults) => ({ ...plan, faults })),
    ...(plan.processes > 1 ? [{ ...plan, processes: plan.processes - 1 }] : []),
  ];
}
