/** Compares the computed slots with a brute-force scan of every local time around a change of UTC offset. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { RuleFields } from '../../../../client/recipes/cron/days.ts';
import { slotsOf } from '../../../../client/recipes/cron/slots.ts';
import { runs } from '../../../harness/seed.ts';

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;

/** A local time, and the instant at which a rule that matches it is due. */
interface Due {
  readonly instant: number;
  readonly time: Readonly<Record<Exclude<keyof RuleFields, 'isEitherDay'>, number>>;
}

interface Span {
  readonly timezone: string;
  readonly start: number;
  readonly middle: number;
  readonly end: number;
  /** The expectation for rules that match all hours: every local time that occurs, including repeats. */
  readonly shown: readonly Due[];
  /** The expectation for rules with fixed hours: each local time exactly once. */
  readonly once: readonly Due[];
}

/** Builds a `Due`. `local` is the local time, as the epoch milliseconds of the same date and time in UTC. */
function dueAt(instant: number, local: number): Due {
  const date = new Date(local);
  const time = {
    second: date.getUTCSeconds(),
    minute: date.getUTCMinutes(),
    hour: date.getUTCHours(),
    dayOfMonth: date.getUTCDate(),
    month: date.getUTCMonth() + 1,
    dayOfWeek: date.getUTCDay(),
  };
  return { instant, time };
}

function readSpan(timezone: string, around: string, step: number, size: number): Span {
  const clock = new Intl.DateTimeFormat('sv-SE', { timeZone: timezone, dateStyle: 'short', timeStyle: 'medium' });
  const middle = Date.parse(around);
  const [start, end] = [middle - size / 2, middle + size / 2];
  const shown: Due[] = [];
  const once: Due[] = [];
  const seen = new Set<number>();
  let previous: number | undefined;
  for (let instant = start; instant <= end; instant += step) {
    const local = Date.parse(`${clock.format(instant).replace(' ', 'T')}Z`);
    shown.push(dueAt(instant, local));
    for (let missing = (previous ?? local) + step; missing < local; missing += step) once.push(dueAt(instant, missing));
    if (!seen.has(local)) once.push(dueAt(instant, local));
    seen.add(local);
    previous = local;
  }
  return { timezone, start, middle, end, shown, once };
}

function slotsIn(span: Span, fields: RuleFields): readonly number[] {
  const names = ['minute', 'hour', 'second', 'dayOfMonth', 'dayOfWeek', 'month'] as const;
  const named = names.map((name) => [name, new Set<number | string>(fields[name])] as const);
  const times = fields.hour.length === 24 ? span.shown : span.once;
  const due = times.filter(({ time }) => named.every(([name, values]) => values.has(time[name])));
  return [...new Set(due.map(({ instant }) => instant))];
}

function range(from: number, to: number): readonly number[] {
  return Array.from({ length: to - from + 1 }, (_, index) => from + index);
}

function someOf(values: readonly number[], all: number): fc.Arbitrary<readonly number[]> {
  const some = fc.subarray([...values], { minLength: 1 });
  return fc.oneof({ weight: all, arbitrary: fc.constant(values) }, { weight: 1, arbitrary: some });
}

function rules(seconds: readonly number[]): fc.Arbitrary<RuleFields> {
  return fc.record({
    second: someOf(seconds, 1),
    minute: fc.oneof(someOf(range(0, 59), 1), fc.subarray([0, 1, 15, 30, 44, 45], { minLength: 1 })),
    hour: fc.oneof(someOf(range(0, 23), 1), fc.subarray([0, 1, 2, 3, 23], { minLength: 1 })),
    dayOfMonth: someOf(range(1, 31), 3),
    month: fc.constant(range(1, 12)),
    dayOfWeek: someOf(range(0, 6), 3),
  });
}

async function check(span: Span, seconds: readonly number[]): Promise<void> {
  const { start, middle, end } = span;
  const instants = fc.oneof(
    fc.integer({ min: start, max: end }),
    fc.integer({ min: -3 * HOUR, max: 3 * HOUR }).map((offset) => Math.min(end, Math.max(start, middle + offset))),
    fc.constantFrom(middle - SECOND, middle - 1, middle),
  );
  await fc.assert(
    fc.property(rules(seconds), instants, instants, (fields, after, until) => {
      const slots = slotsOf(fields, span.timezone);
      const expected = slotsIn(span, fields);
      const next = slots.next(after);
      expect(next !== undefined && next <= end ? next : undefined).toBe(expected.find((slot) => slot > after));
      const newest = expected.findLast((slot) => slot > after && slot <= until);
      expect(slots.newest(after, until)).toBe(newest);
      expect(slots.newest(start, until)).toBe(expected.findLast((slot) => slot > start && slot <= until));
    }),
    { numRuns: runs({ always: 40, nightly: 1_000 }) },
  );
}

describe('cron run times compared with a brute-force scan of every minute', () => {
  it.each([
    ['Europe/Berlin', '2026-03-29T01:00Z'],
    ['Europe/Berlin', '2026-10-25T01:00Z'],
    ['America/New_York', '2026-03-08T07:00Z'],
    ['America/New_York', '2026-11-01T06:00Z'],
    ['Australia/Lord_Howe', '2026-10-03T15:30Z'],
    ['Australia/Lord_Howe', '2026-04-04T15:00Z'],
    ['Pacific/Chatham', '2026-09-26T14:00Z'],
    ['Pacific/Chatham', '2026-04-04T14:00Z'],
    ['America/Havana', '2026-03-08T05:00Z'],
    ['America/Havana', '2026-11-01T05:00Z'],
    // The clock changes by two hours, one minute after midnight, so the change crosses a date boundary.
    ['America/St_Johns', '1988-04-03T03:31Z'],
    ['America/St_Johns', '1988-10-30T01:31Z'],
    // A change of seven hours, the largest since 1970.
    ['Antarctica/Vostok', '1994-01-31T17:00Z'],
    // 30 December 2011 is missing.
    ['Pacific/Apia', '2011-12-30T10:00Z'],
    ['Asia/Kolkata', '2026-03-29T01:00Z'],
  ])('are equal in the time zone %s around the time %s', async (timezone, middle) => {
    await check(readSpan(timezone, middle, MINUTE, 40 * HOUR), [0]);
  });
});

describe('cron run times compared with a brute-force scan of every second', () => {
  it.each([
    ['Europe/Berlin', '2026-03-29T01:00Z'],
    ['Europe/Berlin', '2026-10-25T01:00Z'],
    // The offset was 44 minutes and 30 seconds.
    ['Africa/Monrovia', '1972-01-07T00:44:30Z'],
  ])('are equal in the time zone %s around the time %s', async (timezone, middle) => {
    await check(readSpan(timezone, middle, SECOND, 3 * HOUR), range(0, 59));
  });
});
