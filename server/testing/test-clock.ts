/**
 * Time that moves only when a test says so, for a member in memory and for the clients on it. What they do goes on by itself; what waits for
 * time to pass waits for `advance`.
 */
import type { Clock, Timer } from '../lib/clock.js';

interface PendingTimer {
  readonly at: number;
  readonly callback: () => void;
}

/** As it is now: a test may replace it. */
const { setImmediate } = globalThis;
const FIRST_DAY = new Date('2000-01-01T00:00:00Z');
/** A promise may take a turn of the event loop that nobody counts. */
const QUIET_TURNS = 3;

export class TestClock implements Clock {
  readonly #startedAt: number;
  #now = 0;
  /** In the order in which they are due; among equals, in that in which they were set. */
  readonly #timers: PendingTimer[] = [];
  #deferred = 0;
  /** Settles when the last one who lets time pass is done. */
  #passed: Promise<void> = Promise.resolve();

  /** `startsAt`: by the calendar, which schedules go by. */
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
    const timer = { at: this.#now + ms, callback };
    const place = this.#timers.findLastIndex(({ at }) => at <= timer.at) + 1;
    this.#timers.splice(place, 0, timer);
    return {
      cancel: () => {
        const found = this.#timers.indexOf(timer);
        if (found !== -1) this.#timers.splice(found, 1);
      },
    };
  }

  defer(callback: () => void): void {
    this.#deferred += 1;
    setImmediate(() => {
      this.#deferred -= 1;
      callback();
    });
  }

  /** It waits for no time, so not for `advance` either. */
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

  /** Lets `ms` pass, after what others let pass already. Resolves when everything has happened that comes of it, in the order of time. */
  advance(ms: number): Promise<void> {
    const passed = this.#passed.then(() => this.#advance(ms));
    this.#passed = passed.catch(() => undefined);
    return passed;
  }

  async #advance(ms: number): Promise<void> {
    if (!(ms >= 0 && ms < Infinity))
      throw new RangeError(`${ms} is no time to pass: it must be a number of milliseconds from 0 on`);
    const end = this.#now + ms;
    await this.#settled(QUIET_TURNS);
    for (let next = this.#timers[0]; next !== undefined && next.at <= end; next = this.#timers[0]) {
      this.#timers.shift();
      this.#now = Math.max(this.#now, next.at);
      next.callback();
      await this.#settled(1);
    }
    this.#now = Math.max(this.#now, end);
    await this.#settled(QUIET_TURNS);
  }

  /** Resolves once nothing has been left to do for so many turns. */
  async #settled(turns: number): Promise<void> {
    for (let quiet = 0; quiet < turns; quiet = this.#deferred === 0 ? quiet + 1 : 0) {
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}
