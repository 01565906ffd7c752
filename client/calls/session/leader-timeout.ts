/**
 * How long a client stays with a member that is not the leader. One that knows none may be cut off from the others, or removed
 * for good. And a leader that could not be reached from here may be reached again later: each write at another member takes a
 * way more.
 */
import type { Clock, Timer } from '../../lib/clock.js';

/** Three election timeouts, as they are by default. */
const LEADERLESS_MS = 3_000;
/** After the leader was missed for the first time; then twice as long each time. */
const MISSED_MS = 1_000;
const MISSED_MS_MAX = 60_000;

export class LeaderTimeout {
  readonly #clock: Clock;
  readonly #onTimeout: () => void;
  #timer: Timer | undefined;
  #hasLeader = true;
  #misses = 0;

  /** `onOver`: it is time to turn to another member; again and again, until one is in use that knows a leader. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  /** From the member in use: also of one that has just become it. */
  update(hasLeader: boolean): void {
    this.stop();
    this.#hasLeader = hasLeader;
    this.#misses = 0;
    if (!hasLeader) this.#wait(LEADERLESS_MS);
  }

  /** The member that was turned to did not become the one in use. */
  missed(): void {
    if (!this.#hasLeader) return;
    this.#wait(Math.min(MISSED_MS_MAX, MISSED_MS * 2 ** this.#misses));
    this.#misses += 1;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #wait(ms: number): void {
    this.stop();
    this.#timer = this.#clock.setTimer(() => {
      if (!this.#hasLeader) this.#wait(LEADERLESS_MS);
      this.#onTimeout();
    }, ms);
  }
}
