import { parse } from 'node-cron';
import { describe, expect, it } from 'vitest';
import type { RuleFields } from '../../../../client/recipes/cron/days.ts';
import { slotsOf } from '../../../../client/recipes/cron/slots.ts';
import { checkTimezone } from '../../../../client/recipes/cron/zone.ts';

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const DAY = 24 * 60 * MINUTE;

function due(rule: string, timezone: string, from: string, to: string): readonly number[] {
  const slots = slotsOf(parse(rule), timezone);
  const found: number[] = [];
  let slot = slots.next(Date.parse(from) - SECOND);
  while (slot !== undefined && slot < Date.parse(to)) {
    found.push(slot);
    slot = slots.next(slot);
  }
  return found;
}

/** Returns the slots of one calendar day as local times. */
function dueOn(day: string, timezone: string, rule: string): readonly string[] {
  const shown = new Intl.DateTimeFormat('sv-SE', {
    timeZone: timezone,
    dateStyle: 'short',
    timeStyle: 'short',
  });
  const offset = new Intl.DateTimeFormat('en-US', { timeZone: timezone, timeZoneName: 'longOffset' });
  const noon = Date.parse(`${day}T12:00Z`);
  return due(rule, timezone, new Date(noon - 2 * DAY).toISOString(), new Date(noon + 2 * DAY).toISOString())
    .filter((slot) => shown.format(slot).startsWith(day))
    .map((slot) => `${shown.format(slot).slice(-5)}${offset.format(slot).slice(-6)}`);
}

function gaps(slots: readonly number[]): readonly number[] {
  return [...new Set(slots.slice(1).map((slot, index) => (slot - (slots[index] ?? 0)) / MINUTE))];
}

/** Asserts that all-hours rules have no gap and no duplicate on and around a day that is `hours` long. */
function expectRealTime(day: string, timezone: string, hours: number): void {
  expect(dueOn(day, timezone, '0 * * * *')).toHaveLength(hours);
  expect(dueOn(day, timezone, '*/15 * * * *')).toHaveLength(hours * 4);
  const around = [
    new Date(Date.parse(day) - DAY).toISOString(),
    new Date(Date.parse(day) + DAY).toISOString(),
  ] as const;
  expect(gaps(due('0 * * * *', timezone, ...around))).toEqual([60]);
  expect(gaps(due('*/15 * * * *', timezone, ...around))).toEqual([15]);
}

describe('cron run times when daylight saving time starts', () => {
  it.each([
    ['Europe/Berlin', '2026-03-29', '30 2 * * *', ['03:00+02:00']],
    ['Europe/Berlin', '2026-03-29', '*/15 2 * * *', ['03:00+02:00']],
    ['Europe/Berlin', '2026-03-29', '*/30 2,3 * * *', ['03:00+02:00', '03:30+02:00']],
    ['America/New_York', '2026-03-08', '30 2 * * *', ['03:00-04:00']],
    ['America/New_York', '2026-03-08', '*/15 2 * * *', ['03:00-04:00']],
    // The clock jumps from 02:00 to 02:30.
    ['Australia/Lord_Howe', '2026-10-04', '15 2 * * *', ['02:30+11:00']],
    ['Australia/Lord_Howe', '2026-10-04', '30 2 * * *', ['02:30+11:00']],
    ['Australia/Lord_Howe', '2026-10-04', '*/15 2 * * *', ['02:30+11:00', '02:45+11:00']],
    // The clock jumps from 02:45 to 03:45.
    ['Pacific/Chatham', '2026-09-27', '0 3 * * *', ['03:45+13:45']],
    ['Pacific/Chatham', '2026-09-27', '30 2 * * *', ['02:30+12:45']],
    // The day begins at 01:00.
    ['America/Havana', '2026-03-08', '0 0 * * *', ['01:00-04:00']],
    ['Africa/Cairo', '2026-04-24', '0 0 * * *', ['01:00+03:00']],
    ['America/Santiago', '2026-09-06', '0 0 6 9 *', ['01:00-03:00']],
    // The clock jumps from 23:00 to 24:00, so the first slot is the previous day's run.
    ['America/Nuuk', '2024-03-31', '30 23 * * *', ['00:00-01:00', '23:30-01:00']],
  ])(
    'in %s on %s, the rule %s runs right after the clock jump that skips its time',
    (timezone, day, rule, expected) => {
      expect(dueOn(day, timezone, rule)).toEqual(expected);
    },
  );

  it.each([
    ['Europe/Berlin', '2026-03-29', 23],
    ['America/New_York', '2026-03-08', 23],
  ])('in %s on %s, rules that match every hour stay evenly spaced in elapsed time', (timezone, day, hours) => {
    expectRealTime(day, timezone, hours);
  });

  it('Australia/Lord_Howe: 02:00 is skipped, so two hourly runs are 90 minutes apart', () => {
    const hours = dueOn('2026-10-04', 'Australia/Lord_Howe', '0 * * * *');
    expect(hours.slice(0, 4)).toEqual(['00:00+10:30', '01:00+10:30', '03:00+11:00', '04:00+11:00']);
    const quarters = due('*/15 * * * *', 'Australia/Lord_Howe', '2026-10-03T12:00Z', '2026-10-03T18:00Z');
    expect(gaps(quarters)).toEqual([15]);
  });
});

describe('cron run times when daylight saving time ends', () => {
  it.each([
    ['Europe/Berlin', '2026-10-25', '30 2 * * *', ['02:30+02:00']],
    ['Europe/Berlin', '2026-10-25', '*/30 2,3 * * *', ['02:00+02:00', '02:30+02:00', '03:00+01:00', '03:30+01:00']],
    ['America/New_York', '2026-11-01', '30 1 * * *', ['01:30-04:00']],
    ['America/New_York', '2026-11-01', '30 2 * * *', ['02:30-05:00']],
    // The clock is set back from 02:00 to 01:30.
    ['Australia/Lord_Howe', '2026-04-05', '45 1 * * *', ['01:45+11:00']],
    ['Australia/Lord_Howe', '2026-04-05', '0 2 * * *', ['02:00+10:30']],
    ['Australia/Lord_Howe', '2026-04-05', '*/30 1 * * *', ['01:00+11:00', '01:30+11:00']],
    // The clock is set back from 03:45 to 02:45.
    ['Pacific/Chatham', '2026-04-05', '0 3 * * *', ['03:00+13:45']],
    // The clocks are set back from 01:00 to 00:00, and from 24:00 to 23:00.
    ['America/Havana', '2026-11-01', '0 0 * * *', ['00:00-04:00']],
    ['America/Santiago', '2026-04-04', '30 23 * * *', ['23:30-03:00']],
    ['America/Santiago', '2026-04-05', '0 0 * * *', ['00:00-04:00']],
  ])(
    'in %s on %s, the rule %s runs only at the first occurrence of a repeated local time',
    (timezone, day, rule, expected) => {
      expect(dueOn(day, timezone, rule)).toEqual(expected);
    },
  );

  it.each([
    ['Europe/Berlin', '2026-10-25', 25],
    ['America/New_York', '2026-11-01', 25],
  ])('in %s on %s, rules that match every hour have no gap and no duplicate run', (timezone, day, hours) => {
    expectRealTime(day, timezone, hours);
  });

  it('an hourly rule limited to the hours 1-23 does not run twice in the repeated hour', () => {
    expect(dueOn('2026-10-25', 'Europe/Berlin', '0 1-23 * * *')).toHaveLength(23);
  });

  it('Australia/Lord_Howe: hourly rules run twice at 01:30, and once at each full hour', () => {
    const hours = dueOn('2026-04-05', 'Australia/Lord_Howe', '0 * * * *');
    expect(hours.slice(0, 4)).toEqual(['00:00+11:00', '01:00+11:00', '02:00+10:30', '03:00+10:30']);
    const halves = dueOn('2026-04-05', 'Australia/Lord_Howe', '30 * * * *');
    expect(halves.slice(0, 4)).toEqual(['00:30+11:00', '01:30+11:00', '01:30+10:30', '02:30+10:30']);
    const quarters = due('*/15 * * * *', 'Australia/Lord_Howe', '2026-04-04T12:00Z', '2026-04-04T18:00Z');
    expect(gaps(quarters)).toEqual([15]);
  });
});

describe('cron day fields', () => {
  const days = (rule: string, from = '2026-01-01', to = '2027-01-01') =>
    due(rule, 'UTC', from, to).map((slot) => new Date(slot).toISOString().slice(0, 10));

  it.each([
    ['0 0 31 1 *', ['2026-01-31']],
    ['0 0 L 2,4 *', ['2026-02-28', '2026-04-30']],
    ['0 0 L-3 2 *', ['2026-02-25']],
    ['0 0 L-30 1,2 *', ['2026-01-01']],
    // The target is a Saturday, a Sunday, then each as the 1st. The nearest workday stays within the month.
    ['0 0 14W 2 *', ['2026-02-13']],
    ['0 0 15W 2 *', ['2026-02-16']],
    ['0 0 1W 3,8 *', ['2026-03-02', '2026-08-03']],
    ['0 0 31W 5,6,7 *', ['2026-05-29', '2026-07-31']],
    ['0 0 LW 1,5 *', ['2026-01-30', '2026-05-29']],
    ['0 0 * 1,2 1#5', []],
    ['0 0 * 3 1#5', ['2026-03-30']],
    ['0 0 * 1,2 fri#2', ['2026-01-09', '2026-02-13']],
    ['0 0 * 1,2 5L', ['2026-01-30', '2026-02-27']],
    ['0 0 * 1,2 7L', ['2026-01-25', '2026-02-22']],
    // Both fields must match.
    ['0 0 13 * 5', ['2026-02-13', '2026-03-13', '2026-11-13']],
  ])('select the expected calendar dates for the rule %s', (rule, expected) => {
    expect(days(rule)).toEqual(expected);
  });

  it('find the next 29 February on a given weekday, even if it is decades away', () => {
    expect(days('0 0 29 2 *', '2026-01-01', '2037-01-01')).toEqual(['2028-02-29', '2032-02-29', '2036-02-29']);
    expect(days('0 0 29 2 1#5', '2073-01-01', '2141-01-01')).toEqual(['2112-02-29', '2140-02-29']);
  });
});

describe('the search for cron run times', () => {
  it.each(['0 0 29 2 1#1', '0 * 29 2 1#1', '* * * 8 * 1#1'])('returns undefined for the impossible rule %s', (rule) => {
    const slots = slotsOf(parse(rule), 'Europe/Berlin');
    expect(slots.next(0)).toBeUndefined();
    expect(slots.newest(0, Date.UTC(2026))).toBeUndefined();
  });

  it('returns no time after the year 9999', () => {
    const slots = slotsOf(parse('0 12 31 12 *'), 'Europe/Berlin');
    const last = Date.parse('9999-12-31T11:00Z');
    expect(slots.next(last - 1)).toBe(last);
    expect(slots.next(last)).toBeUndefined();
    expect(slots.newest(0, Infinity)).toBe(last);
    expect(slotsOf(parse('0 0 * * *'), 'America/New_York').next(Date.parse('9999-12-31T05:00Z'))).toBeUndefined();
    expect(slotsOf(parse('* * * * * *'), 'UTC').next(Infinity)).toBeUndefined();
  });

  it('returns no time before the year 1970', () => {
    const slots = slotsOf(parse('* * * * * *'), 'UTC');
    expect(slots.next(-Infinity)).toBe(0);
    expect(slots.newest(-Infinity, -1)).toBeUndefined();
    expect(slots.newest(-Infinity, 0)).toBe(0);
  });
});

describe('the latest cron run time in an interval', () => {
  it('is found even if the interval is ten years long', () => {
    const [from, to] = [Date.parse('2016-05-05T05:05:05.123Z'), Date.parse('2026-05-05T05:05:05.999Z')];
    expect(slotsOf(parse('* * * * * *'), 'Europe/Berlin').newest(from, to)).toBe(Date.parse('2026-05-05T05:05:05Z'));
    expect(slotsOf(parse('* * 9 * * *'), 'Europe/Berlin').newest(from, to)).toBe(Date.parse('2026-05-04T07:59:59Z'));
    expect(slotsOf(parse('0 0 29 2 *'), 'Europe/Berlin').newest(from, to)).toBe(Date.parse('2024-02-28T23:00:00Z'));
  });

  it('can be the end of the interval, but not its start', () => {
    const slots = slotsOf(parse('0 * * * *'), 'UTC');
    const hour = Date.parse('2026-01-01T10:00Z');
    expect(slots.newest(hour - 1, hour)).toBe(hour);
    expect(slots.newest(hour, hour + 59 * MINUTE)).toBeUndefined();
    expect(slots.newest(hour - DAY, hour - 1)).toBe(hour - 60 * MINUTE);
    expect(slots.newest(hour, hour - DAY)).toBeUndefined();
  });
});

describe('cron rule validation', () => {
  it.each([
    ['', '""'],
    ['Berlin', '"Berlin"'],
    ['Europe/Atlantis', '"Europe/Atlantis"'],
    [undefined, 'undefined'],
    [null, 'null'],
    [60, '60'],
  ])('rejects the invalid time zone %j', (timezone, shown) => {
    const refused = expect.objectContaining({
      code: 'INVALID_ARGUMENT',
      detail: expect.stringContaining(`not ${shown}`),
    });
    expect(() => checkTimezone(timezone)).toThrow(refused);
    expect(() => slotsOf(parse('* * * * *'), timezone as string)).toThrow(refused);
  });

  it.each(['UTC', 'utc', 'Etc/GMT+5', 'EST5EDT', 'Asia/Kathmandu', 'America/Argentina/Ushuaia'])(
    'accepts the time zone %s',
    (name) => {
      expect(() => checkTimezone(name)).not.toThrow();
    },
  );

  it.each([
    [{ dayOfMonth: ['15X'] }, '"15X"'],
    [{ dayOfMonth: ['5-3'] }, '"5-3"'],
    [{ dayOfWeek: ['1#6'] }, '"1#6"'],
    [{ hour: [] }, 'no time of day'],
  ])('rejects the invalid fields %j', (change: Partial<RuleFields>, detail) => {
    expect(() => slotsOf({ ...parse('* * * * *'), ...change }, 'UTC')).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(detail) }),
    );
  });
});
