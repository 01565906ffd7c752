/** Whether the wall clocks of members are right, as machines that are looked after have them. Schedules go by them. */
import { between, streamOf } from './draws.js';
import type { Plan } from './plan-types.js';

/** What is left between machines that ask for the time. */
const APART_MS = 20;

/** In most runs with schedules. Where there are none nobody looks at them, and they are as wrong as they can be. */
export function areMembersInTime({ seed, cronClients }: Plan): boolean {
  return cronClients > 0 && streamOf(seed, 'member wall clocks').below(8) > 0;
}

/** By how much the wall clock of a member is ahead; undefined: nobody keeps it in time. */
export function drawMemberAheadMs(plan: Plan, id: bigint): number | undefined {
  return areMembersInTime(plan) ? between(streamOf(plan.seed, `wall clock ${id}`), -APART_MS, APART_MS) : undefined;
}
