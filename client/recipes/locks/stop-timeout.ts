import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { onAbort } from '../../lib/on-abort.js';
import { afterAbort } from '../runtime/stopping.js';
import type { Grant } from './grant.js';

/** How long a callback may run after the loss of its lock before the client reports that. */
export const OVERRUN_MS = 5_000;

interface StopLimits {
  readonly stopTimeout?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Aborts the `stopSignal` of `grant` when `signal` aborts, and takes `grant` away from its callback `stopTimeout` ms after
 * any stop. Returns a function that cancels both.
 */
export function enforceStopTimeout(
  clock: Clock,
  grant: Grant,
  { signal, stopTimeout = Infinity }: StopLimits,
): () => void {
  const forgetSignal = onAbort(signal, () => grant.requestStop(signal?.reason));
  if (stopTimeout === Infinity) return forgetSignal;
  const cancel = afterAbort(clock, grant.stopSignal, stopTimeout, () =>
    grant.forfeit(`the callback did not return within the stopTimeout of ${stopTimeout} ms`),
  );
  return () => {
    forgetSignal();
    cancel();
  };
}

/**
 * Logs a warning if a callback keeps running after the loss of `grant`, or else calls `abandon` after `stopTimeout`.
 * Returns a function that cancels this.
 */
export function reportOverrun(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  grant: Grant,
  abandon?: (loss: Error) => void,
  stopTimeout = OVERRUN_MS,
): () => void {
  const ms = abandon === undefined ? OVERRUN_MS : stopTimeout;
  let timer: Timer | undefined;
  const overrun = (): void => {
    if (abandon !== undefined) abandon(grant.signal.reason as Error);
    else logger.warn(`the callback of the lock ${grant.label} is still running ${ms} ms after the lock was lost`);
  };
  grant.whenLost(() => {
    // The Web Locks API rejects at once, because a lock is usually stolen from a callback that hangs.
    if (grant.wasRemoved && abandon !== undefined) overrun();
    // After its own transaction has failed, the callback may continue without the lock.
    else if (grant.state === 'lost' && ms < Infinity) timer = clock.setTimer(overrun, ms, { unref: true });
  });
  return () => {
    grant.whenLost(undefined);
    timer?.cancel();
  };
}
