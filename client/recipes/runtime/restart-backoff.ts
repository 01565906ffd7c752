import type { Random } from '../../lib/random.js';

const DELAY_MS_MIN = 1_000;
const DELAY_MS_MAX = 30_000;

/** The delays before long-running work starts again after an error. They double from 1 s to 30 s. */
export class RestartBackoff {
  #nextDelayMs = DELAY_MS_MIN;

  /** Records that the work has run for `ms`. After a long run, the delays start over. */
  ranFor(ms: number): void {
    if (ms > DELAY_MS_MAX) this.#nextDelayMs = DELAY_MS_MIN;
  }

  nextMs(): number {
    const ms = this.#nextDelayMs;
    this.#nextDelayMs = Math.min(2 * ms, DELAY_MS_MAX);
    return ms;
  }
}

/** Jitter adds up to this share of a delay, so that work that fails together does not start again together. */
const JITTER = 1 / 2;
export const JITTERED_MS_MAX: number = DELAY_MS_MAX;

/**
 * Returns the same delays with jitter, after `failures` failed runs in a row of which the last has taken `ranMs`. That run
 * counts toward the maximum, so that work which hangs until a timeout notices a repair as soon as work that fails at once.
 */
export function jitteredDelayMs(failures: number, ranMs: number, random: Random): number {
  const longestMs = (DELAY_MS_MAX - ranMs) / (1 + JITTER);
  const baseMs = Math.floor(Math.max(DELAY_MS_MIN, Math.min(DELAY_MS_MIN * 2 ** (failures - 1), longestMs)));
  return baseMs + random.below(Math.floor(baseMs * JITTER) + 1);
}
