/**
 * Conditions on a run that can be tested without running it. The workload mixes are redrawn from the same random
 * streams as in ../workload. A stream label that differs from the workload's makes the search slower, but not wrong.
 */
import { drawWatchLimits } from '../plan/draw-watch-limits.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { hasExpiringLocks } from '../plan/draw-expiring-locks.ts';
import type { FaultKind, Plan } from '../plan/plan-types.ts';
import { drawCronMix } from '../workload/cron-mix.ts';
import { drawGrantMix } from '../workload/grant-mix.ts';
import { drawLeaseMix } from '../workload/lease-mix.ts';
import { drawMix } from '../workload/mix.ts';
import { drawSdkGrantMix } from '../workload/sdk-grant-mix.ts';
import { drawSdkMix } from '../workload/sdk-mix.ts';
import { drawWatchMix } from '../workload/watch-mix.ts';

export type Condition = (plan: Plan) => boolean;

/** Returns a function that turns a test of a drawn value into a condition on the plan. */
function on<T>(draw: (plan: Plan) => T): (holds: (drawn: T) => boolean) => Condition {
  return (holds) => (plan) => holds(draw(plan));
}

export const kvMix = on((plan) => drawMix(plan, streamOf(plan.seed, 'workload')));
export const watchMix = on(({ seed }) => drawWatchMix(streamOf(seed, 'watch workload')));
export const watchLimits = on(({ seed }) => drawWatchLimits(seed));
export const leaseMix = on(({ seed }) => drawLeaseMix(streamOf(seed, 'lease workload')));
export const sessionMix = on(({ seed, voters }) => drawSdkMix(streamOf(seed, 'sdk workload'), voters));
export const grantMix = on(({ seed }) => drawGrantMix(streamOf(seed, 'grant workload'), hasExpiringLocks(seed)));
export const sdkGrantMix = on(({ seed }) =>
  drawSdkGrantMix(streamOf(seed, 'SDK grant workload'), streamOf(seed, 'kept locks')),
);
export const cronMix = on(({ seed, faultyMs }) => drawCronMix(streamOf(seed, 'cron workload'), faultyMs));

/** Returns the weight of an action in a mix, or 0 if the action is disabled. */
export function weightOf<Name>(actions: readonly { name: Name; weight: number }[], name: NoInfer<Name>): number {
  return actions.find((action) => action.name === name)?.weight ?? 0;
}

/** Requires each of these faults with at least half of its full strength. */
export function strong(...kinds: FaultKind[]): Condition {
  return ({ faults }) => kinds.every((kind) => (faults[kind] ?? 0) >= 0.5);
}

/** Limits the sum of the strengths of all faults. The average run has a sum of about 4. */
export function faultsUpTo(sumMax: number): Condition {
  return ({ faults }) => Object.values(faults).reduce((sum, strength) => sum + strength, 0) <= sumMax;
}

/** The key-value clients make at least 30 calls per second. */
export const busy: Condition = (plan) => kvMix(({ thinkMs }) => thinkMs <= 50 * plan.clients)(plan);
/** The log is so short that a follower needs a snapshot after a brief outage. */
export const shortLog: Condition = (plan) => plan.snapshotCount <= 20 && plan.snapshotCatchUpEntries <= 10;
export const fastElections: Condition = ({ electionMs }) => electionMs <= 1000;
export const compactions = kvMix(({ actions }) => weightOf(actions, 'compact') >= 4);
