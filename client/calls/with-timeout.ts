/** Work that somebody waits for, for so long. */
import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import { onAbort } from '../lib/on-abort.js';
import type { CallOptions } from './caller.js';
import { canceled } from './or-aborted.js';

/**
 * `work`, unless the time is over first, which rejects with DEADLINE_EXCEEDED, or the signal is aborted. Nothing is left of the wait
 * then, neither a timer nor a listener, though the work may never end.
 */
export async function within<T>(
  clock: Clock,
  { timeout = Infinity, signal }: CallOptions,
  work: Promise<T>,
  detail?: string,
): Promise<T> {
  const ends: (() => void)[] = [];
  try {
    return await new Promise((resolve, reject) => {
      // Heard in any case, also where the signal turns out to be none.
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
