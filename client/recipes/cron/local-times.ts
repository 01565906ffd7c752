/**
 * Finds the local times that match a cron rule, independent of any time zone. A local time is represented as the epoch
 * milliseconds of the same date and time in UTC.
 */
import { invalidArgument } from '../../core/quorate-error.ts';
import { DAY_MS, Days, type Direction, type RuleFields } from './days.ts';

export const SECOND_MS = 1_000;

export class LocalTimes {
  readonly #days: Days;
  readonly #hours: readonly number[];
  readonly #minutes: readonly number[];
  readonly #seconds: readonly number[];
  /** The number of matching times per day. */
  readonly #count: number;

  constructor(fields: RuleFields) {
    this.#days = new Days(fields);
    this.#hours = inOrder(fields.hour);
    this.#minutes = inOrder(fields.minute);
    this.#seconds = inOrder(fields.second);
    this.#count = this.#hours.length * this.#minutes.length * this.#seconds.length;
    if (this.#count === 0) throw invalidArgument('the rule matches no time of day');
  }

  /** Returns the nearest matching local time in the direction, including `local` itself, or undefined if none. */
  nearest(local: number, direction: Direction): number | undefined {
    const today = Math.floor(local / DAY_MS);
    const day = this.#days.nearest(today, direction);
    if (day === undefined) return undefined;
    const index = day === today ? this.#indexOf(local - today * DAY_MS, direction) : this.#outermost(direction);
    if (index >= 0 && index < this.#count) return day * DAY_MS + this.#time(index);
    return this.nearest(direction === 1 ? (today + 1) * DAY_MS : today * DAY_MS - SECOND_MS, direction);
  }

  /** Returns the index of a day's first matching time in a forward search, and of its last in a backward search. */
  #outermost(direction: Direction): number {
    return direction === 1 ? 0 : this.#count - 1;
  }

  #indexOf(time: number, direction: Direction): number {
    return direction === 1 ? this.#countBefore(time) : this.#countBefore(time + SECOND_MS) - 1;
  }

  /** Counts the matching times of day before `time`. It searches by index, to avoid listing up to 86,400 times. */
  #countBefore(time: number): number {
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.#time(middle) < time) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #time(index: number): number {
    const minute = Math.floor(index / this.#seconds.length);
    const hour = Math.floor(minute / this.#minutes.length);
    const [h = 0, m = 0, s = 0] = [
      this.#hours[hour],
      this.#minutes[minute % this.#minutes.length],
      this.#seconds[index % this.#seconds.length],
    ];
    return ((h * 60 + m) * 60 + s) * SECOND_MS;
  }
}

function inOrder(values: readonly number[]): readonly number[] {
  return [...new Set(values)].sort((a, b) => a - b);
}
