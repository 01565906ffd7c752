/** Compares our scheduled times with node-cron for rule syntax, and with croner for daylight saving changes. */
import { Cron } from 'croner';
import * as fc from 'fast-check';
import { createTask, parse, validate } from 'node-cron';
import { describe, expect, it } from 'vitest';
import { slotsOf } from '../../../../client/recipes/cron/slots.ts';
import { runs } from '../../../harness/seed.ts';

const DAY = 86_400_000;

describe('the days on which a cron rule fires', () => {
  it.each([
    '0 0 L * *',
    '0 0 L-3,L-29 * *',
    '0 0 1W,15W * *',
    '0 0 28W,31W * *',
    '0 0 LW * *',
    '0 0 * * 0L,5L',
    '0 0 * * 7#1,3#5',
    '0 0 29-31 * 1-5',
    '0 0 13,L * 5',
  ])('match those of the node-cron library for the rule %s', async (rule) => {
    const task = createTask(rule, () => undefined, { timezone: 'UTC' });
    const slots = slotsOf(parse(rule), 'UTC');
    // The range includes a leap year.
    for (let day = Date.UTC(2027, 6); day < Date.UTC(2029, 0); day += DAY) {
      expect(slots.next(day - 1) === day, new Date(day).toISOString()).toBe(task.match(new Date(day)));
    }
    await task.destroy();
  });
});

/**
 * The comparison omits the cases where croner behaves differently:
 * - It follows real time for a rule with `*` or a step in the minutes even if the hours are fixed, but not for a rule
 *   with the hours `0-23`.
 * - It skips a day's run if the skipped local time is at the end of the day, as in America/Nuuk.
 * - It supports neither `L-3` nor ranges such as `22-2`.
 */
describe('cron run times', () => {
  const options = {
    paused: true,
    // By default, croner accepts a day that matches either day field.
    domAndDow: true,
    // By default, croner follows real time for a rule with several fixed times.
    fixedTimeRule: 'no-wildcard',
  } as const;
  const fixedMinutes = fc.constantFrom('0', '30', '59', '0,15,45', '10-12');
  const anyMinutes = fc.oneof(fixedMinutes, fc.constantFrom('*', '*/15', '*/7'));
  const fixedHours = fc.constantFrom('0', '1', '2', '3', '23', '1,2', '0-5', '2,14');
  const days = fc.constantFrom(
    '* * *',
    '* * 1-5',
    '* * 0',
    '* * 5L',
    '* * 1#2',
    '1 * *',
    '31 * *',
    'L * *',
    '15W 3,10 *',
  );
  const moreDays = fc.constantFrom('LW * *', '29 2 *', '1 1 *', '13 * 5', '1-7 * 1', '* 3,4,10,11 7');
  const rule = (minutes: fc.Arbitrary<string>, hours: fc.Arbitrary<string>) =>
    fc.tuple(minutes, hours, fc.oneof(days, moreDays)).map((fields) => fields.join(' '));

  async function compare(timezone: string, rules: fc.Arbitrary<string>, instants: fc.Arbitrary<number>): Promise<void> {
    await fc.assert(
      fc.property(rules, instants, (drawn, after) => {
        expect(validate(drawn)).toBe(true);
        const expected = new Cron(drawn, { ...options, timezone }).nextRun(new Date(after));
        expect(slotsOf(parse(drawn), timezone).next(after)).toBe(expected?.getTime());
      }),
      { numRuns: runs({ always: 40, nightly: 1_000 }) },
    );
  }

  const anyInstant = fc.integer({ min: 0, max: Date.UTC(2100, 0) / 1_000 }).map((seconds) => seconds * 1_000);

  it.each(['UTC', 'Asia/Kolkata'])(
    'match those of the croner library in %s, which has no daylight saving time',
    async (timezone) => {
      await compare(timezone, rule(anyMinutes, fc.oneof(fixedHours, fc.constantFrom('*', '*/5'))), anyInstant);
    },
  );

  it.each([
    ['Europe/Berlin', '2026-03-29T01:00Z', '2026-10-25T01:00Z'],
    ['America/New_York', '2026-03-08T07:00Z', '2026-11-01T06:00Z'],
    ['Australia/Lord_Howe', '2026-10-03T15:30Z', '2026-04-04T15:00Z'],
    ['Pacific/Chatham', '2026-09-26T14:00Z', '2026-04-04T14:00Z'],
    ['America/Havana', '2026-03-08T05:00Z', '2026-11-01T05:00Z'],
  ])(
    'match those of the croner library in %s, including around the DST changes at %s and %s',
    async (timezone, ...changes) => {
      const offsets = fc.integer({ min: -30 * 60, max: 6 * 60 }).map((minutes) => minutes * 60_000);
      const around = fc
        .tuple(fc.constantFrom(...changes), offsets)
        .map(([change, offset]) => Date.parse(change) + offset);
      const rules = fc.oneof(rule(fixedMinutes, fixedHours), rule(anyMinutes, fc.constant('*')));
      await compare(timezone, rules, fc.oneof(anyInstant, { weight: 3, arbitrary: around }));
    },
  );
});
