/** The simulation's true time and its single event queue. Events run in time order; ties run in scheduling order. */
import { Queue } from '../../client/lib/queue.ts';
import type { Timer } from '../../server/lib/clock.ts';
import { Heap } from '../../server/lib/heap.ts';

/** Time is an integer count of 1/1024 ms units, so conversions to milliseconds are exact in floating point. */
export const UNITS_PER_MS = 1024;

class Event implements Timer {
  /** Undefined after the event is canceled. */
  run: (() => void) | undefined;
  readonly at: number;
  readonly order: number;

  constructor(at: number, order: number, run: () => void) {
    this.at = at;
    this.order = order;
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

export class VirtualTime {
  #now = 0;
  #order = 0;
  readonly #events = new Heap<Event>((a, b) => a.at - b.at || a.order - b.order);
  /** FIFO queue of callbacks that are due now. */
  readonly #soon = new Queue<() => void>();

  /** The current time in units of 1/1024 ms. */
  get now(): number {
    return this.#now;
  }
  get nowMs(): number {
    return this.#now / UNITS_PER_MS;
  }

  /** Schedules `callback` at time `units`, or now if that time has passed. */
  at(units: number, callback: () => void): Timer {
    this.#order += 1;
    const event = new Event(Math.max(units, this.#now), this.#order, callback);
    this.#events.push(event);
    return event;
  }

  after(ms: number, callback: () => void): Timer {
    return this.at(this.#now + Math.ceil(ms * UNITS_PER_MS), callback);
  }

  /** Schedules `callback` before the next timer, without advancing time. Such callbacks run in FIFO order. */
  soon(callback: () => void): void {
    this.#soon.push(callback);
  }

  /** Removes the next event, advances time to it and returns its callback. Undefined if none is due by `limit` units. */
  take(limit = Infinity): (() => void) | undefined {
    const soon = this.#soon.shift();
    if (soon !== undefined) return soon;
    for (let event = this.#events.first; event !== undefined && event.at <= limit; event = this.#events.first) {
      this.#events.pop();
      const { at, run } = event;
      if (run === undefined) continue;
      this.#now = at;
      return run;
    }
    return undefined;
  }
}
