import type { Clock, Timer } from '../lib/clock.ts';
import { TimerQueue } from './timer-queue.ts';

/** Captured at load, because a test may install fake timers. */
const { setImmediate } = globalThis;
const FIRST_DAY = new Date('2000-01-01T00:00:00Z');
/**
 * Pending work counts as finished after this many event loop iterations without a `defer` call. The margin is for
 * promises that wait for a later iteration without using `defer`.
 */
const IDLE_ITERATIONS = 3;

/**
 * A virtual clock for an in-memory member and its clients. Time moves only when the test calls `advance`. Work that
 * needs no timer runs as usual.
 */
export class TestClock implements Clock {
  readonly #startedAt: number;
  #now = 0;
  readonly #timers = new TimerQueue();
  #deferred = 0;
  /** Settles when the latest `advance` call has finished. */
  #lastAdvance: Promise<void> = Promise.resolve();

  /** `startsAt` is the initial wall-clock time, which cron schedules use. Default: 2000-01-01T00:00:00Z. */
  constructor(startsAt: Date = FIRST_DAY) {
    this.#startedAt = startsAt.getTime();
  }

  now(): number {
    return this.#now;
  }

  wallTime(): number {
    return this.#startedAt + this.#now;
  }

  setTimer(callback: () => void, ms: number): Timer {
    if (ms <= 0) return this.#atOnce(callback);
    return this.#timers.add(callback, this.#now + ms);
  }

  defer(callback: () => void): void {
    this.#deferred += 1;
    setImmediate(() => {
      this.#deferred -= 1;
      callback();
    });
  }

  /** Runs a zero-delay timer through `defer`, so that it does not wait for `advance`. */
  #atOnce(callback: () => void): Timer {
    let isCanceled = false;
    this.defer(() => {
      if (!isCanceled) callback();
    });
    return {
      cancel: () => {
        isCanceled = true;
      },
    };
  }

  /**
   * Advances the clock by `ms` and fires the due timers in order. Resolves when the work that they caused has finished.
   * Concurrent calls run one after another.
   *
   * @throws RangeError if `ms` is negative or not finite.
   * @example
   * await clock.advance(60_000); // A lease with a TTL of 30 s and no keepalive has now expired.
   */
  advance(ms: number): Promise<void> {
    const passed = this.#lastAdvance.then(() => this.#advance(ms));
    this.#lastAdvance = passed.catch(() => undefined);
    return passed;
  }

  async #advance(ms: number): Promise<void> {
    if (!(ms >= 0 && ms < Infinity))
      throw new RangeError(`cannot advance by ${ms}: it must be a finite, non-negative number of milliseconds`);
    const end = this.#now + ms;
    await this.#settled(IDLE_ITERATIONS);
    for (let next = this.#timers.takeDue(end); next !== undefined; next = this.#timers.takeDue(end)) {
      this.#now = Math.max(this.#now, next.at);
      next.callback();
      await this.#settled(1);
    }
    this.#now = Math.max(this.#now, end);
    await this.#settled(IDLE_ITERATIONS);
  }

  /** Resolves after `iterations` consecutive event loop iterations without deferred work. */
  async #settled(iterations: number): Promise<void> {
    for (let quiet = 0; quiet < iterations; quiet = this.#deferred === 0 ? quiet + 1 : 0) {
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}
