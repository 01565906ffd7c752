/** Decides whether the members' wall clocks are synchronized. Schedules, rate limiters and job delays use them. */
import { between, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from './plan-types.ts';

/** The largest error of a synchronized wall clock. */
export const SKEW_MS = 20;
export const HOUR_MS = 3_600_000;
/** In half of these seeds, one member's wall clock is an hour off. */
export const WRONG_CLOCK_SEEDS = { from: 4_273_000_000, to: 4_274_000_000 } as const;

function isInRange(seed: number): boolean {
  return seed >= WRONG_CLOCK_SEEDS.from && seed < WRONG_CLOCK_SEEDS.to;
}

export function isLimiterSeed(seed: number): boolean {
  return isInRange(seed) && seed % 4 === 0;
}

/** Returns the member whose wall clock is wrong, and its error at each start. */
export function drawWrongClock(seed: number): { readonly id: bigint; readonly aheadMs: number } | undefined {
  const random = streamOf(seed, 'wrong clock');
  if (!isInRange(seed) || random.below(2) === 0) return undefined;
  return { id: pick(random, [1n, 2n, 3n]), aheadMs: pick(random, [HOUR_MS, -HOUR_MS]) };
}

/** Whether the run's checks depend on the quorum clock. */
function checksQuorumClock(seed: number): boolean {
  return isLimiterSeed(seed) || drawWrongClock(seed) !== undefined;
}

/** Keeps a run within the quorum clock's guarantee: current members, of which a majority has correct clocks. */
export function withMemberClocks(plan: Plan): Plan {
  if (!checksQuorumClock(plan.seed)) return plan;
  const { clockRate: _rate, releaseChange: _release, ...faults } = plan.faults;
  if (drawWrongClock(plan.seed) === undefined) return { ...plan, faults };
  const { membershipChange: _change, diskLoss: _loss, ...withFixedMembers } = faults;
  return { ...plan, voters: Math.max(3, plan.voters), faults: withFixedMembers };
}

/** The members' wall clocks are synchronized in runs with recipe clients, and in 7 of 8 runs with cron clients. */
export function areMemberClocksSynchronized({ seed, cronClients, recipeClients = 0 }: Plan): boolean {
  return recipeClients > 0 || (cronClients > 0 && streamOf(seed, 'member wall clocks').below(8) > 0);
}

/** Returns how far a member's wall clock is ahead of true time, or undefined if it is not synchronized. */
export function drawMemberAheadMs(plan: Plan, id: bigint): number | undefined {
  const wrong = drawWrongClock(plan.seed);
  if (wrong?.id === id) return wrong.aheadMs;
  return areMemberClocksSynchronized(plan)
    ? between(streamOf(plan.seed, `wall clock ${id}`), -SKEW_MS, SKEW_MS)
    : undefined;
}
