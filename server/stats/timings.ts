/**
 * Records durations twice: in a histogram since process start, for metrics, and as percentiles of the last minute, for
 * diagnosis. The percentiles are at most 10 % too high.
 */
import type { Clock } from '../lib/clock.ts';
import { Histogram } from './histogram.ts';
import { RecentSlots } from './recent-slots.ts';

/** A summary of the last minute's durations. All fields are 0 if there were none. */
export interface LastMinute {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

const SLOT_MS = 5_000;
const SLOTS = 12;
const SHORTEST_MS = 0.01;
const GROWTH = 1.1;
/** Number of exponential buckets. The last one starts at about ten minutes. */
const BUCKETS = 190;

export class Timings {
  /** All durations since the process started, in seconds. */
  readonly lifetime: Histogram;
  readonly #slots: RecentSlots<Slot>;
  #longMs = Infinity;
  #onLong: (ms: number) => void = () => undefined;

  /** `bounds` are the histogram's bucket bounds, in seconds. */
  constructor(clock: Pick<Clock, 'now'>, bounds: readonly number[]) {
    this.#slots = new RecentSlots({ clock, slotMs: SLOT_MS, slots: SLOTS, make: () => new Slot() });
    this.lifetime = new Histogram(bounds);
  }

  add(ms: number): void {
    this.lifetime.add(ms / 1000);
    this.#slots.current.add(ms);
    if (ms >= this.#longMs) this.#onLong(ms);
  }

  /** Calls `listener` for each recorded duration of at least `fromMs`. Replaces any previous listener. */
  onLong(fromMs: number, listener: (ms: number) => void): void {
    this.#longMs = fromMs;
    this.#onLong = listener;
  }

  lastMinute(): LastMinute {
    const slots = this.#slots.all;
    const count = slots.reduce((sum, slot) => sum + slot.count, 0);
    const maxMs = slots.reduce((max, slot) => Math.max(max, slot.maxMs), 0);
    const atMost = (share: number): number => {
      let left = share * count;
      for (let place = 0; place < BUCKETS; place += 1) {
        for (const { buckets } of slots) left -= buckets[place] ?? 0;
        if (left <= 0) return Math.min(SHORTEST_MS * GROWTH ** place, maxMs);
      }
      return maxMs;
    };
    return { count, p50Ms: atMost(0.5), p99Ms: atMost(0.99), maxMs };
  }
}

/** A histogram of the durations recorded in one 5-second interval. */
class Slot {
  count = 0;
  maxMs = 0;
  readonly buckets = new Uint32Array(BUCKETS);

  add(ms: number): void {
    this.count += 1;
    this.maxMs = Math.max(this.maxMs, ms);
    const place = ms <= SHORTEST_MS ? 0 : Math.ceil(Math.log(ms / SHORTEST_MS) / Math.log(GROWTH));
    const last = Math.min(place, BUCKETS - 1);
    this.buckets[last] = (this.buckets[last] ?? 0) + 1;
  }
}
