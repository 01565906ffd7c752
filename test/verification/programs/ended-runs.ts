/** Checks that nothing of a finished term or a failed run keeps working, and that a lock's release aborts no signal. */
import * as allowed from './exceptions.ts';
import { uses, WORKERS } from './plan.ts';
import { type Call, isAborted, resourceOf, type World } from './world.ts';

/** Whether the callback has ended in a way that aborts both of its signals. */
export function abortsSignals({ service, endedAt, error, isInterrupted }: Call): boolean {
  if (endedAt === undefined) return false;
  const hasFailed = error !== undefined || isInterrupted === true;
  return service.recipe === 'lead' || (hasFailed && uses(service, [...WORKERS, 'cron', 'once']));
}

/** A signal may be late, but only until the client has recovered from the faults. */
export function mayNotKnow(world: World, call: Call): boolean {
  const hasRecovered = world.isCalm && call.app.client.state === 'connected' && !call.service.options.steal;
  return !hasRecovered && (allowed.mayBeEvicted(world.plan, call.service) || allowed.maySignalLate(call));
}

/** Checks the ended callbacks that a starting callback retries or succeeds. */
export function checkPredecessors(world: World, call: Call): void {
  const { service, signals } = call;
  for (const earlier of service.calls.filter((one) => resourceOf(one) === resourceOf(call))) {
    if (earlier.app.state === 'killed') continue;
    if (!mayNotKnow(world, earlier)) checkSignalsAborted(world, earlier);
    const isReused = earlier.signals.signal === signals.signal || earlier.signals.stopSignal === signals.stopSignal;
    if (abortsSignals(earlier) && isReused) report(world, 'retry-reuses-signals', earlier);
  }
  if (world.now >= world.firstFaultAt) return;
  for (const earlier of service.calls) checkUndisturbedEnd(world, earlier);
}

export function checkSignalsAborted(world: World, call: Call): void {
  const { signal, stopSignal } = call.signals;
  if (abortsSignals(call) && !(isAborted(signal) && isAborted(stopSignal))) report(world, 'signals-outlive-run', call);
}

/** Checks the signals of a callback that has ended before any fault, stop or stall. */
function checkUndisturbedEnd(world: World, call: Call): void {
  const { app, service, signals } = call;
  if (call.endedAt === undefined || call.lostAt !== undefined || app.stoppedAt !== undefined) return;
  const aborted = [signals.signal, signals.stopSignal].filter(isAborted);
  if (service.recipe === 'lead' && aborted.some((signal) => world.product.isLockLost(signal?.reason)))
    report(world, 'ended-term-is-lost', call);
  if (service.recipe === 'mutex' && call.isSuccess && aborted.length > 0) report(world, 'release-aborts', call);
}

function report(world: World, check: string, { app, service, item, owner }: Call): void {
  world.report(check, service, `item ${item} with token ${owner.token} in ${app.name}`);
}
