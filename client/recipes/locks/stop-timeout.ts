import type { Clock } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import { afterAbort } from '../runtime/stopping.js';
import type { Grant } from './grant.js';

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
