import type { Timer } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import type { RestartDeps } from '../runtime/restart-reasons.js';
import type { RunningTasks, Task } from '../runtime/running-tasks.js';
import { afterAbort, stopTimeoutWarning } from '../runtime/stopping.js';
import type { Grant } from './grant.js';

/** How long a callback may run after the loss of its lock before the client reports that. */
export const OVERRUN_MS = 5_000;

interface StopDeps extends RestartDeps {
  readonly tasks: RunningTasks;
}

interface StopLimits {
  readonly stopTimeout?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Aborts the `stopSignal` of `grant` when `signal` aborts, and takes `grant` away from its callback `stopTimeout` ms after
 * any stop. Returns a function that cancels both.
 */
export function enforceStopTimeout(
  { clock, logger, tasks }: StopDeps,
  task: Task,
  grant: Grant,
  { signal, stopTimeout = Infinity }: StopLimits,
): () => void {
  const forgetSignal = onAbort(signal, () => grant.requestStop(signal?.reason));
  if (stopTimeout === Infinity) return forgetSignal;
  const forfeit = (): void => {
    if (tasks.stopSignal.aborted && grant.state === 'held')
      logger.warn(`${grant.label}: ${stopTimeoutWarning(stopTimeout)}`);
    grant.forfeit(`the callback did not return within the stopTimeout of ${stopTimeout} ms`);
  };
  let extension: Timer | undefined;
  const cancel = afterAbort(clock, grant.stopSignal, stopTimeout, () => {
    extension = tasks.closeCalls.expire(clock, task, forfeit);
  });
  return () => {
    forgetSignal();
    cancel();
    extension?.cancel();
  };
}

/** A call that ends without waiting for a callback that has lost its lock. */
interface Abandonable {
  /** Rejects the call. */
  readonly abandon: (loss: Error) => void;
  readonly stopTimeout: number | undefined;
  readonly task: Task;
}

/**
 * Reports a callback that keeps running after the loss of `grant`. With `call`, it instead rejects the call
 * after `stopTimeout`, so that `client.close` does not wait for it either. Returns a function that cancels this.
 */
export function reportOverrun(deps: StopDeps, grant: Grant, call?: Abandonable): () => void {
  const { clock, logger, tasks } = deps;
  const ms = call?.stopTimeout ?? OVERRUN_MS;
  let timer: Timer | undefined;
  const overrun = (): void => {
    if (call === undefined) {
      tasks.abandoned.add(deps, grant, { work: `the lock ${grant.label}` });
      logger.warn(`the callback of the lock ${grant.label} is still running ${ms} ms after the lock was lost`);
    } else {
      call.abandon(grant.signal.reason as Error);
      tasks.remove(call.task);
    }
  };
  grant.whenLost(() => {
    // After its own transaction has failed, the callback may continue without the lock.
    // So may a callback that has awaited `close`, which is no longer a running task.
    const isRunning = call === undefined || tasks.has(call.task);
    const hasLimit = grant.state === 'lost' && ms < Infinity && isRunning;
    const mayAwaitClose = call !== undefined && tasks.closeCalls.hasCaller(call.task);
    if (hasLimit) timer = clock.setTimer(overrun, ms, { unref: !mayAwaitClose });
    // The Web Locks API rejects at once, because a lock is usually stolen from a callback that hangs. After `close`, the
    // process may exit before an unreferenced timer fires.
    const mayExitFirst = hasLimit && !mayAwaitClose && tasks.stopSignal.aborted;
    if (grant.wasRemoved || mayExitFirst) call?.abandon(grant.signal.reason as Error);
  });
  return () => {
    grant.whenLost(undefined);
    timer?.cancel();
    tasks.abandoned.remove(grant);
  };
}
