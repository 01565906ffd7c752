import type { Timer } from '../lib/clock.ts';

interface PendingTimer {
  readonly at: number;
  readonly callback: () => void;
}

/** The pending timers of a virtual clock, ordered by due time and then by creation. */
export class TimerQueue {
  readonly #timers: PendingTimer[] = [];

  get size(): number {
    return this.#timers.length;
  }

  add(callback: () => void, at: number): Timer {
    const timer = { at, callback };
    this.#timers.splice(this.#timers.findLastIndex((other) => other.at <= at) + 1, 0, timer);
    return {
      cancel: () => {
        const found = this.#timers.indexOf(timer);
        if (found !== -1) this.#timers.splice(found, 1);
      },
    };
  }

  /** Removes and returns the first timer, or returns undefined if no timer is due at or before `time`. */
  takeDue(time: number): PendingTimer | undefined {
    const [first] = this.#timers;
    return first !== undefined && first.at <= time ? this.#timers.shift() : undefined;
  }
}
