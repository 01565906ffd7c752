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

/** Returns the delay after a run of `ranMs`, without its jitter. The previous delay was `lastMs`, or 0 if there was none. */
export function nextJitteredBase(lastMs: number, ranMs: number): number {
  if (ranMs >= DELAY_MS_MAX) return DELAY_MS_MIN;
  return Math.max(DELAY_MS_MIN, Math.min(2 * lastMs, DELAY_MS_MAX / (1 + JITTER)));
}

export function jittered(baseMs: number, random: Random): number {
  return Math.min(baseMs + random.below(Math.floor(baseMs * JITTER) + 1), DELAY_MS_MAX);
}
