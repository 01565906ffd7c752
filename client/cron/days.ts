/** The days of the calendar that a rule names. A day is a number: 0 is 1 January 1970. */
import { QuorateError } from '../core/quorate-error.js';
import type { RuleFields } from './rule-fields.js';

export const DAY_MS = 86_400_000;

/** To later times, or to earlier ones. */
export type Direction = 1 | -1;

/** All that the days of a month depend on. */
interface Month {
  readonly length: number;
  /** The weekday of the first. 0 is Sunday. */
  readonly begins: number;
}

type Test = (date: number, month: Month) => boolean;

/** After 400 years the calendar repeats itself, weekdays included: what did not come by then never comes. */
const CYCLE_MONTHS = 400 * 12;

export class Days {
  readonly #months: ReadonlySet<number>;
  readonly #dayOfMonth: readonly Test[];
  readonly #dayOfWeek: readonly Test[];
  readonly #isEitherDay: boolean;
  /** Months differ in 28 ways. */
  readonly #dates = new Map<number, readonly number[]>();

  constructor(fields: RuleFields) {
    this.#months = new Set(fields.month);
    this.#dayOfMonth = fields.dayOfMonth.map(dayOfMonthTest);
    this.#dayOfWeek = fields.dayOfWeek.map(dayOfWeekTest);
    this.#isEitherDay = fields.isEitherDay ?? false;
  }

  /** `day` itself or the nearest day in the direction. Undefined: there is none at all. */
  nearest(day: number, direction: Direction): number | undefined {
    const start = new Date(day * DAY_MS);
    let month = start.getUTCFullYear() * 12 + start.getUTCMonth();
    for (let seen = 0; seen <= CYCLE_MONTHS; seen++, month += direction) {
      if (!this.#months.has((month % 12) + 1)) continue;
      const first = firstDayOf(month);
      const dates = this.#datesIn(first, firstDayOf(month + 1) - first);
      const date =
        direction === 1
          ? dates.find((each) => first + each - 1 >= day)
          : dates.findLast((each) => first + each - 1 <= day);
      if (date !== undefined) return first + date - 1;
    }
    return undefined;
  }

  #datesIn(first: number, length: number): readonly number[] {
    const begins = weekdayOf(first);
    const kind = length * 7 + begins;
    let dates = this.#dates.get(kind);
    if (dates === undefined) {
      const month = { length, begins };
      const all = Array.from({ length }, (_, index) => index + 1);
      dates = all.filter((date) => {
        const matches = (tests: readonly Test[]): boolean => tests.some((test) => test(date, month));
        const fields = [this.#dayOfMonth, this.#dayOfWeek];
        return this.#isEitherDay ? fields.some(matches) : fields.every(matches);
      });
      this.#dates.set(kind, dates);
    }
    return dates;
  }
}

/** Months are counted from January of the year 0. */
function firstDayOf(month: number): number {
  return Date.UTC(Math.floor(month / 12), month % 12) / DAY_MS;
}

/** 1 January 1970 was a Thursday. */
function weekdayOf(day: number): number {
  return (((day + 4) % 7) + 7) % 7;
}

function weekdayIn(month: Month, date: number): number {
  return (month.begins + date - 1) % 7;
}

function dayOfMonthTest(value: number | string): Test {
  if (typeof value === 'number') return (date) => date === value;
  const [, target, workday, back] = /^(\d{1,2}|L)(?:(W)|-(\d{1,2}))?$/.exec(value) ?? [];
  if (target === undefined || (target !== 'L' && workday === undefined)) throw unknownDay(value);
  return (date, month) => {
    const wanted = target === 'L' ? month.length - Number(back ?? 0) : Number(target);
    return date === (workday === undefined ? wanted : nearestWorkday(month, wanted));
  };
}

/** Monday to Friday, and never in another month. Undefined: the month has no such date. */
function nearestWorkday(month: Month, date: number): number | undefined {
  if (date > month.length) return undefined;
  const weekday = weekdayIn(month, date);
  if (weekday === 6) return date === 1 ? 3 : date - 1;
  if (weekday === 0) return date === month.length ? date - 2 : date + 1;
  return date;
}

function dayOfWeekTest(value: number | string): Test {
  if (typeof value === 'number') return (date, month) => weekdayIn(month, date) === value;
  const [, weekday, nth] = /^([0-6])(?:L|#([1-5]))$/.exec(value) ?? [];
  if (weekday === undefined) throw unknownDay(value);
  return (date, month) => {
    if (weekdayIn(month, date) !== Number(weekday)) return false;
    return nth === undefined ? date + 7 > month.length : Math.ceil(date / 7) === Number(nth);
  };
}

/** A later node-cron may know more. A schedule that silently leaves days out would be worse than none. */
function unknownDay(value: string): QuorateError {
  return new QuorateError('INVALID_ARGUMENT', {
    detail: `the rule names a day that is unknown: ${JSON.stringify(value)}`,
  });
}
