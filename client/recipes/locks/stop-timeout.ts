import type { Clock } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import { afterAbort } from '../runtime/stopping.js';
import type { Grant } from './grant.js';

interface StopLimits {
  readonly stopTimeout?: number | undefined;
  readonly lockDelay?: number | undefined;
}

/**
 * Takes `grant` away from its callback `stopTimeout` ms after its `stopSignal` aborts.
 * Returns a function that cancels this, or undefined if there is no timeout.
 */
export function enforceStopTimeout(
  clock: Clock,
  grant: Grant,
  { stopTimeout = Infinity, lockDelay }: StopLimits,
): (() => void) | undefined {
  if (stopTimeout === Infinity) return undefined;
  const cancel = afterAbort(clock, grant.stopSignal, stopTimeout, () => {
    void grant.forfeit(`the callback did not return within the stopTimeout of ${stopTimeout} ms`, lockDelay ?? 0);
  });
  // A lost lock needs no release, and the timer would keep the process alive after `client.close`.
  onAbort(grant.signal, cancel);
  return cancel;
}
