/** Decides whether the members' wall clocks are synchronized. Only cron schedules and rate limiters depend on them. */
import { between, streamOf } from '../../../../testing/virtual/draws.js';
import type { Plan } from './plan-types.js';

/** The largest error of a synchronized wall clock. */
export const SKEW_MS = 20;

/** The members' wall clocks are synchronized in runs with recipe clients, and in 7 of 8 runs with cron clients. */
export function areMemberClocksSynchronized({ seed, cronClients, recipeClients = 0 }: Plan): boolean {
  return recipeClients > 0 || (cronClients > 0 && streamOf(seed, 'member wall clocks').below(8) > 0);
}

/** Returns how far a member's wall clock is ahead of true time, or undefined if it is not synchronized. */
export function drawMemberAheadMs(plan: Plan, id: bigint): number | undefined {
  return areMemberClocksSynchronized(plan)
    ? between(streamOf(plan.seed, `wall clock ${id}`), -SKEW_MS, SKEW_MS)
    : undefined;
}
