import { setTimeout } from 'node:timers/promises';
import { TIMER_MS_MAX } from '../../common/clock.ts';

/** Waits for `ms`, which may exceed the longest delay of one timer. Rejects with an AbortError if `signal` aborts. */
export async function delay(ms: number, signal: AbortSignal): Promise<void> {
  for (let left = ms; left > 0; left -= TIMER_MS_MAX)
    await setTimeout(Math.min(left, TIMER_MS_MAX), undefined, { signal });
}
