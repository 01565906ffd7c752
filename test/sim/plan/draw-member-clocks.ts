/** Decides whether the members' wall clocks are synchronized. Only cron schedules depend on them. */
import { between, streamOf } from './draws.js';
import type { Plan } from './plan-types.js';

/** The largest error of a synchronized wall clock. */
const SKEW_MS = 20;

/**
 * Returns whether the members' wall clocks are synchronized: true in 7 of 8 runs with cron clients, and in no others.
 */
export function areMemberClocksSynchronized({ seed, cronClients }: Plan): boolean {
  return cronClients > 0 && streamOf(seed, 'member wall clocks').below(8) > 0;
}

/** Returns how far a member's wall clock is ahead of true time, or undefined if it is not synchronized. */
export function drawMemberAheadMs(plan: Plan, id: bigint): number | undefined {
  return areMemberClocksSynchronized(plan)
    ? between(streamOf(plan.seed, `wall clock ${id}`), -SKEW_MS, SKEW_MS)
    : undefined;
}
