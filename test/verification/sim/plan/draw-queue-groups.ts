/** Draws the short runs of a queue with groups and a limit. */
import { between, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from './plan-types.ts';

export const QUEUE_GROUP_SEEDS = { from: 4_294_950_000, to: 4_294_967_000 } as const;

const FAULTY_MS = { from: 2_000, to: 5_000 } as const;
const LIMITS = [[Infinity], [Infinity], [1], [3], [12], [2, 5], [2, Infinity]] as const;

export interface GroupScenario {
  readonly groups: number;
  /** Each consumer takes one of these values as its `globalConcurrency`. With Infinity, it omits the option. */
  readonly limits: readonly number[];
  readonly skipDeadLetters: boolean;
  /** The share of the jobs that fail, are delayed, are reruns or take long. Other jobs return at once. */
  readonly unusualPercent: number;
}

export function isQueueGroupSeed(seed: number): boolean {
  return seed >= QUEUE_GROUP_SEEDS.from && seed < QUEUE_GROUP_SEEDS.to;
}

export function drawGroupScenario(seed: number): GroupScenario {
  const random = streamOf(seed, 'queue groups');
  return {
    groups: pick(random, [2, 5, 25]),
    limits: pick(random, LIMITS),
    skipDeadLetters: random.below(2) === 0,
    unusualPercent: pick(random, [3, 15, 50]),
  };
}

export function withQueueGroups(plan: Plan): Plan {
  if (!isQueueGroupSeed(plan.seed)) return plan;
  const random = streamOf(plan.seed, 'queue group plan');
  const { diskLoss: _, ...faults } = plan.faults;
  return {
    ...plan,
    voters: Math.min(plan.voters, 3),
    recipeClients: pick(random, [2, 3]),
    faultyMs: Math.round(between(random, FAULTY_MS.from, FAULTY_MS.to)),
    faults,
  };
}
