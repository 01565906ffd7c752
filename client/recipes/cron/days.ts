/** Finds the calendar days that match a cron rule. Days are numbered from 0, which is 1 January 1970. */
import { invalidArgument, type QuorateError } from '../../core/quorate-error.ts';

export const DAY_MS = 86_400_000;

/** The direction of a search: 1 is forward in time, -1 is backward. */
export type Direction = 1 | -1;

/** The two properties of a month that determine which of its dates match a rule. */
interface Month {
  readonly length: number;
  /** The weekday of the month's first day; 0 is Sunday. */
  readonly begins: number;
}

type Test = (date: number, month: Month) => boolean;

/** How far to search for a cron rule's next date. The calendar repeats every 400 years, so no match can come later. */
const CYCLE_MONTHS = 400 * 12;

export class Days {
  readonly #months: ReadonlySet<number>;
  readonly #dayOfMonth: readonly Test[];
  readonly #dayOfWeek: readonly Test[];
  readonly #isEitherDay: boolean;
  /** Caches the matching dates for each of the 28 combinations of month length and first weekday. */
  readonly #dates = new Map<number, readonly number[]>();

  constructor(fields: RuleFields) {
    this.#months = new Set(fields.month);
    this.#dayOfMonth = fields.dayOfMonth.map(dayOfMonthTest);
    this.#dayOfWeek = fields.dayOfWeek.map(dayOfWeekTest);
    this.#isEitherDay = fields.isEitherDay ?? false;
  }

  /** Returns the nearest matching day in the direction, including `day` itself, or undefined if no day ever matches. */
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

/** Returns the day number of a month's first day. Months are counted from January of the year 0. */
function firstDayOf(month: number): number {
  return Date.UTC(Math.floor(month / 12), month % 12) / DAY_MS;
}

/** Returns the weekday of a day number, with 0 for Sunday. Day 0, 1 January 1970, was a Thursday. */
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

/** Returns the Monday-to-Friday date nearest to `date` in the same month, or undefined if the month is too short. */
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

/** The error for a day expression that only a newer node-cron knows. Ignoring it would silently skip runs. */
function unknownDay(value: string): QuorateError {
  return invalidArgument(`the rule has an unsupported day: ${JSON.stringify(value)}`);
}

/** The expanded fields of a cron rule, as `parse` of node-cron 4.6 returns them. */
export interface RuleFields {
  readonly second: readonly number[];
  readonly minute: readonly number[];
  readonly hour: readonly number[];
  /** Dates, or expressions such as `'L'`, `'L-3'`, `'15W'` and `'LW'`. */
  readonly dayOfMonth: readonly (number | string)[];
  readonly month: readonly number[];
  /** Weekdays with 0 for Sunday, or expressions such as `'1#2'` and `'5L'`. */
  readonly dayOfWeek: readonly (number | string)[];
  /** If true, a date must match `dayOfMonth` or `dayOfWeek`; otherwise both. Quorate adds this field to node-cron's. */
  readonly isEitherDay?: boolean;
}
