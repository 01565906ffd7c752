/** The due times of `client.cron` and of a queue's schedules: those of a cron rule, or the multiples of an interval. */
import { checkInteger, invalid } from '../../core/numbers.ts';
import type { NamesOf } from '../../core/option-names.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import { checkOneDayField, checkSteps, portableRule, ruleSlots } from './crontab.ts';
import { DAY_MS } from './days.ts';
import type { ParseRule } from './rule-parser.ts';
import type { Slots } from './slots.ts';
import { checkTimezone, checkUnambiguous } from './zone.ts';

/** A schedule that follows a cron rule. */
export interface RuleTiming {
  /** The cron expression in crontab syntax: `[second] minute hour day month weekday`. */
  readonly rule: string;
  /** The IANA time zone in which the rule is evaluated, such as `Europe/Berlin` or `UTC`. */
  readonly timezone: string;
  /**
   * How to read a rule that restricts both the day of the month and the weekday. `both`: a day must match both fields.
   * `crontab`: either, unless one begins with `*`. Required for such a rule.
   */
  readonly dayFields?: 'both' | 'crontab';
  readonly every?: undefined;
}

/** A schedule with a fixed interval. */
export interface IntervalTiming {
  /** The interval in milliseconds, from 1,000 to 366 days. The due times are its multiples since 1970. */
  readonly every: number;
  readonly rule?: undefined;
  readonly timezone?: undefined;
  readonly dayFields?: undefined;
}

/** When a schedule is due. */
export type Timing = RuleTiming | IntervalTiming;

type Fields = Readonly<Partial<Record<keyof Timing, unknown>>>;

export const TIMING_OPTIONS: NamesOf<RuleTiming> = { rule: true, timezone: true, dayFields: true, every: true };

const RULE_LENGTH_MAX = 1_000;
const EVERY_MS_MIN = 1_000;
const EVERY_MS_MAX = 366 * DAY_MS;

/** Returns the timing in options or in a stored record, or throws INVALID_ARGUMENT. It does not parse the rule. */
export function timingIn({ rule, timezone, dayFields, every }: Fields): Timing {
  if (every !== undefined) {
    if (rule !== undefined || timezone !== undefined || dayFields !== undefined)
      throw invalidArgument('every counts from 1970 in UTC, so it cannot be combined with rule, timezone or dayFields');
    checkInteger('every, in milliseconds,', every, EVERY_MS_MIN, EVERY_MS_MAX);
    return { every: every as number };
  }
  if (typeof rule !== 'string' || rule.length > RULE_LENGTH_MAX)
    throw invalid(`rule must be a string of at most ${RULE_LENGTH_MAX} characters such as '0 3 * * *'`, rule);
  checkTimezone(timezone);
  if (dayFields !== undefined && dayFields !== 'both' && dayFields !== 'crontab')
    throw invalid("dayFields must be 'both' or 'crontab'", dayFields);
  return { rule, timezone, dayFields: dayFields ?? 'both' };
}

/**
 * Returns the timing to store for an application's options. It refuses rules that are due at other times than they seem.
 * The caller must also apply `findGrammarError`, unless the schedule already has the rule.
 */
export function newTiming(options: Fields, parse: ParseRule): Timing {
  const given = timingIn(options);
  if (given.every !== undefined) return given;
  checkUnambiguous(given.timezone);
  const rule = portableRule(given.rule, parse);
  checkSteps(given.rule);
  if (options.dayFields === undefined) checkOneDayField(rule);
  return timingIn({ ...given, rule });
}

export function isSameTiming(a: Fields, b: Fields): boolean {
  return a.every === b.every && a.rule === b.rule && a.timezone === b.timezone && a.dayFields === b.dayFields;
}

/** Returns the due times. Throws INVALID_ARGUMENT for an invalid rule. */
export function timingSlots(timing: Timing, parse: ParseRule): Slots {
  const { every } = timing;
  if (every === undefined) return ruleSlots(timing, parse);
  const atOrBefore = (instant: number): number => Math.floor(instant / every) * every;
  return {
    next: (after) => atOrBefore(after) + every,
    newest: (after, until) => (atOrBefore(until) > after ? atOrBefore(until) : undefined),
  };
}
