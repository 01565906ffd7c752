import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import { onAbort } from '../lib/on-abort.js';

/** Resolves after `ms`, or rejects with CANCELED if the signal aborts first. */
export function pause(clock: Clock, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(() => {
      forget();
      resolve();
    }, ms);
    const forget = onAbort(signal, () => {
      timer.cancel();
      reject(new QuorateError('CANCELED', { outcome: 'notApplied', cause: signal?.reason }));
    });
  });
}
