/** Turns the plans of two ranges of seeds into short runs that have only clients of the recipes. */
import { between, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { isFullStoreSeed } from './draw-full-store.ts';
import { WRONG_CLOCK_SEEDS } from './draw-member-clocks.ts';
import type { Plan } from './plan-types.ts';

export const RECIPE_SEEDS = { from: 4_270_000_000, to: 4_280_000_000 } as const;
/** From this recipe seed up to WORK_SEEDS_FROM, the clients only hold leases with `releaseOnDisconnect`. */
export const DISCONNECT_SEEDS_FROM = 4_274_000_000;
/** From this recipe seed up to MIRROR_SEEDS_FROM, the clients use registries, partitions, queues and feeds. */
export const WORK_SEEDS_FROM = 4_275_000_000;
/** From this recipe seed on, the clients only use mirrors, and are busier. */
export const MIRROR_SEEDS_FROM = 4_279_000_000;
const FAULTY_MS = { from: 8_000, to: 20_000 } as const;

export function isDisconnectSeed(seed: number): boolean {
  return seed >= DISCONNECT_SEEDS_FROM && seed < WORK_SEEDS_FROM;
}

/** Returns the workload of a seed that checks the progress of partitions or of a queue. */
export function progressWorkloadOf(seed: number): 'surge' | 'bad jobs' | undefined {
  if (seed < WRONG_CLOCK_SEEDS.from || seed >= WRONG_CLOCK_SEEDS.to) return undefined;
  return ([undefined, 'surge', 'bad jobs', 'bad jobs'] as const)[seed % 4];
}

export function isWorkSeed(seed: number): boolean {
  return seed >= WORK_SEEDS_FROM && seed < MIRROR_SEEDS_FROM;
}

export function withRecipes(plan: Plan): Plan {
  const isRecipeSeed = plan.seed >= RECIPE_SEEDS.from && plan.seed < RECIPE_SEEDS.to;
  if (!isRecipeSeed && !isFullStoreSeed(plan.seed)) return plan;
  const random = streamOf(plan.seed, 'recipe plan');
  const { diskLoss: _, ...withoutDiskLoss } = plan.faults;
  return {
    ...plan,
    recipeClients: pick(random, [2, 3]),
    faultyMs: Math.round(between(random, FAULTY_MS.from, FAULTY_MS.to)),
    // Paused clients are the hardest case for work that belongs to one process at a time.
    faults: {
      ...(isWorkSeed(plan.seed) && { pause: 0.5 }),
      ...(random.below(4) === 0 ? plan.faults : withoutDiskLoss),
    },
  };
}
