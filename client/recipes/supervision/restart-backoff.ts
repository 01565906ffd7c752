import { backoffDelayMs } from '../../core/backoff.ts';
import { retryAfterMsOf } from '../../core/retry-after.ts';
import type { Random } from '../../lib/random.ts';

export const RESTART_DELAY_MS_MIN = 1_000;
export const RESTART_DELAY_MS_MAX = 30_000;

/** The delays before long-running work starts again after an error. They double from 1 s to 30 s. */
export class RestartBackoff {
  #failures = 0;

  /** Records that the work has run for `ms`. After a long run, the delays start over. */
  ranFor(ms: number): void {
    if (ms > RESTART_DELAY_MS_MAX) this.#failures = 0;
  }

  /** Returns the delay after `error`. It is Infinity if a `RetryAfterError` rules out a restart. */
  nextMs(error?: unknown): number {
    this.#failures += 1;
    const requestedMs = retryAfterMsOf(error);
    if (requestedMs !== undefined) return Math.max(RESTART_DELAY_MS_MIN, requestedMs);
    return backoffDelayMs({ baseMs: RESTART_DELAY_MS_MIN, maxMs: RESTART_DELAY_MS_MAX }, this.#failures);
  }
}

/** Jitter adds up to this share of a delay, so that work that fails together does not start again together. */
const JITTER = 1 / 2;

/**
 * Returns the same delays with jitter, after `failures` failed runs in a row of which the last has taken `ranMs`. That run
 * counts toward the maximum, so that work which hangs until a timeout notices a repair as soon as work that fails at once.
 */
export function jitteredDelayMs(failures: number, ranMs: number, random: Random): number {
  const maxMs = Math.floor(Math.max(RESTART_DELAY_MS_MIN, (RESTART_DELAY_MS_MAX - ranMs) / (1 + JITTER)));
  return backoffDelayMs({ baseMs: RESTART_DELAY_MS_MIN, maxMs, jitter: 'addHalf' }, failures, random);
}
