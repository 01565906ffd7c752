/** Rate-limits log messages that clients can trigger at will: each key is logged at most once per interval. */
import type { Clock } from './clock.ts';

/** Maximum number of keys tracked. Messages with further keys are suppressed until older keys expire. */
const KEYS_MAX = 1_000;

export class LogThrottle {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #intervalMs: number;
  /** When each key was last logged, oldest first. */
  readonly #loggedAt = new Map<string, number>();

  constructor(clock: Pick<Clock, 'now'>, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** Returns whether the message with this key may be logged now, and if so starts a new interval for it. */
  isDue(key: string): boolean {
    const now = this.#clock.now();
    for (const [logged, at] of this.#loggedAt) {
      if (now - at < this.#intervalMs) break;
      this.#loggedAt.delete(logged);
    }
    if (this.#loggedAt.has(key) || this.#loggedAt.size >= KEYS_MAX) return false;
    this.#loggedAt.set(key, now);
    return true;
  }
}
