/**
 * Durations of one kind: in classes since the process began, for graphs, and the last minute in short, for people. Their
 * percentiles are at most a tenth too high.
 */
import type { Clock } from '../lib/clock.js';
import { Distribution } from './histogram.js';

/** What happened in the last minute. All 0 where nothing did. */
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
/** The last one begins at about ten minutes. */
const CLASSES = 190;

export class Timings {
  /** In seconds. */
  readonly life: Distribution;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #slots: readonly Slot[] = Array.from({ length: SLOTS }, () => new Slot());
  #longMs = Infinity;
  #onLong: (ms: number) => void = () => undefined;

  /** `bounds`: of the classes, in seconds. */
  constructor(clock: Pick<Clock, 'now'>, bounds: readonly number[]) {
    this.#clock = clock;
    this.life = new Distribution(bounds);
  }

  add(ms: number): void {
    this.life.add(ms / 1000);
    const number = this.#slotNumber;
    this.#slots[number % SLOTS]?.add(ms, number);
    if (ms >= this.#longMs) this.#onLong(ms);
  }

  /** `listener` hears of each that took at least so long, when it has ended. There is one listener at most. */
  onLong(fromMs: number, listener: (ms: number) => void): void {
    this.#longMs = fromMs;
    this.#onLong = listener;
  }

  lastMinute(): LastMinute {
    const oldest = this.#slotNumber - SLOTS;
    const slots = this.#slots.filter(({ number }) => number > oldest);
    const count = slots.reduce((sum, slot) => sum + slot.count, 0);
    const maxMs = slots.reduce((max, slot) => Math.max(max, slot.maxMs), 0);
    const atMost = (share: number): number => {
      let left = share * count;
      for (let place = 0; place < CLASSES; place += 1) {
        for (const { classes } of slots) left -= classes[place] ?? 0;
        if (left <= 0) return Math.min(SHORTEST_MS * GROWTH ** place, maxMs);
      }
      return maxMs;
    };
    return { count, p50Ms: atMost(0.5), p99Ms: atMost(0.99), maxMs };
  }

  get #slotNumber(): number {
    return Math.floor(this.#clock.now() / SLOT_MS);
  }
}

/** Used again once a minute is over. */
class Slot {
  number = -Infinity;
  count = 0;
  maxMs = 0;
  readonly classes = new Uint32Array(CLASSES);

  add(ms: number, number: number): void {
    if (number !== this.number) {
      this.number = number;
      this.count = 0;
      this.maxMs = 0;
      this.classes.fill(0);
    }
    this.count += 1;
    this.maxMs = Math.max(this.maxMs, ms);
    const place = ms <= SHORTEST_MS ? 0 : Math.ceil(Math.log(ms / SHORTEST_MS) / Math.log(GROWTH));
    const last = Math.min(place, CLASSES - 1);
    this.classes[last] = (this.classes[last] ?? 0) + 1;
  }
}
