/** Decides when RaftNode's processing loop runs: on each Raft tick, and on demand between ticks. */
import type { Clock, Timer } from '../lib/clock.js';
import { soon } from '../lib/soon.js';
import { LIMITS } from './limits.js';
import type { SaveQueue } from './persist/save-queue.js';

/**
 * Generates Raft ticks from a timer that may fire late, by computing how many ticks are due each time. After a long
 * pause it replays only a few, so that the node processes queued messages before its election timer expires.
 */
export class Ticker {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #due: (ticks: number, now: number) => void;
  #timer: Timer | undefined;
  #lastTickAt = 0;

  /** `due` is called with the number of elapsed ticks. It may call `stop`. */
  constructor(clock: Clock, tickMs: number, due: (ticks: number, now: number) => void) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#due = due;
  }

  start(): void {
    this.#lastTickAt = this.#clock.now();
    this.#arm();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #arm(): void {
    this.#timer = this.#clock.setTimer(() => this.#fire(), this.#tickMs);
  }

  #fire(): void {
    const now = this.#clock.now();
    const due = Math.floor((now - this.#lastTickAt) / this.#tickMs);
    if (due > LIMITS.catchUpTicksMax) this.#lastTickAt = now;
    else this.#lastTickAt += due * this.#tickMs;
    this.#due(Math.min(due, LIMITS.catchUpTicksMax), now);
    if (this.#timer !== undefined) this.#arm();
  }
}

/** Schedules the iterations of RaftNode's loop. All `schedule` calls before an iteration runs share that iteration. */
export class Scheduler {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #saveQueue: Pick<SaveQueue, 'isSyncing'>;
  readonly #iterate: () => void;
  #isDue = false;

  constructor(clock: Pick<Clock, 'defer'>, saveQueue: Pick<SaveQueue, 'isSyncing'>, iterate: () => void) {
    this.#clock = clock;
    this.#saveQueue = saveQueue;
    this.#iterate = iterate;
  }

  /**
   * Schedules an iteration of the node's loop after the I/O that is already queued, so that it can batch more input.
   * `isFramed` marks input that a peer or a client session has already batched. The iteration then runs at once, unless
   * a disk sync is in progress, which it would have to wait for anyway.
   */
  schedule(isFramed = false): void {
    if (this.#isDue) return;
    this.#isDue = true;
    const run = (): void => {
      this.#isDue = false;
      this.#iterate();
    };
    if (isFramed && !this.#saveQueue.isSyncing) soon(run);
    else this.#clock.defer(run);
  }
}
