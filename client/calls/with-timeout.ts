import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import { onAbort } from '../lib/on-abort.js';
import type { CallOptions } from './caller.js';
import { canceled } from './or-aborted.js';

/**
 * Settles like `work`, but rejects with DEADLINE_EXCEEDED after `timeout`, or with CANCELED when `signal` is aborted.
 * The timer and the abort listener are always removed, even if `work` never settles.
 */
export async function withTimeout<T>(
  clock: Clock,
  { timeout = Infinity, signal }: CallOptions,
  work: Promise<T>,
  detail?: string,
): Promise<T> {
  const ends: (() => void)[] = [];
  try {
    return await new Promise((resolve, reject) => {
      // Attach the handlers first, to avoid an unhandled rejection if `onAbort` throws for an invalid signal.
      work.then(resolve, reject);
      if (timeout !== Infinity) {
        const timer = clock.setTimer(
          () => reject(new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', detail })),
          timeout,
        );
        ends.push(() => timer.cancel());
      }
      if (signal !== undefined) ends.push(onAbort(signal, () => reject(canceled(signal))));
    });
  } finally {
    for (const end of ends) end();
  }
}
