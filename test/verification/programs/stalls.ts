/** The progress that callbacks report, and the checks of `progressTimeout`. */
import * as allowed from './exceptions.ts';
import { LONG_GRACE_MS, uses } from './plan.ts';
import { type Call, callsFor, isAborted, type World } from './world.ts';

/** The client starts its timer shortly before the callback. */
const TIMER_SLACK_MS = 1;

export function reportProgress(world: World, call: Call): void {
  call.progressAt = world.now;
  world.product.reportProgress(call.handle);
}

/**
 * Whether a callback that hangs keeps hanging after the faults, so that its service recovers only if another process takes
 * over. This applies to the first slot, which leaves the others healthy.
 */
export function hangsForGood(world: World, { app, service }: Call): boolean {
  const canMove = service.options.progressTimeout !== undefined && world.plan.processes > 1;
  return canMove && app.slot === 0 && app.stoppedAt === undefined && !world.isEnding;
}

/** Records and checks the abort of a running callback's signal, if its reason is a stall. */
export function checkStall(world: World, call: Call): void {
  const { app, service, lost } = call;
  if (!String(lost.reason).includes('progressTimeout')) return;
  call.isStalled = true;
  const { progressTimeout = Infinity, outageGrace } = service.options;
  const silentMs = world.now - call.progressAt;
  world.cluster.note(`${app.name} stalls in ${service.name}/${call.item}`);
  if (silentMs < progressTimeout - TIMER_SLACK_MS) world.report('stall-despite-progress', service, `${silentMs} ms`);
  const isInOutage = app.stoppedAt === undefined && app.client.state !== 'connected';
  if (isInOutage && outageGrace === LONG_GRACE_MS) world.report('stall-in-grace', service, app.name);
}

/** Checks that both signals of a running callback have aborted if its progress is overdue. */
export function checkProgress(world: World, call: Call): void {
  const { service, signals } = call;
  const silentMs = world.now - call.progressAt;
  const isOverdue = silentMs > (service.options.progressTimeout ?? Infinity) + TIMER_SLACK_MS;
  const mustAbort = call.isStalled || (isOverdue && !call.isFinished && !allowed.mayStallLate(call));
  if (mustAbort && !(call.lost.aborted && signals.signal.aborted && isAborted(signals.stopSignal)))
    world.report('stall-ignored', service, `${silentMs} ms in ${call.app.name}`);
}

/** Checks that a callback that starts does not take work back from a stalled callback of its process. */
export function checkReturn(world: World, { app, service, item }: Call): void {
  if (!uses(service, ['lead', 'partitions', 'feed'])) return;
  if (callsFor(service, item).some((one) => one.app === app && one.isStalled && one.endedAt === undefined))
    world.report('stalled-process-returns', service, `item ${item} in ${app.name}`);
}
