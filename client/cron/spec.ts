/** What a schedule is asked to be: checked, with every default in place. */
import { checkInteger } from '../core/numbers.js';
import type { NamesOf } from '../core/option-names.js';
import { QuorateError } from '../core/quorate-error.js';
import { checkTimezone } from './slots.js';

export interface CronOptions {
  /** When to run, in the words of `node-cron`: `minute hour day month weekday`, with seconds before them if there are six. */
  readonly rule: string;
  /** The zone whose clock the rule means, such as `Europe/Berlin` or `UTC`. */
  readonly timezone: string;
  /**
   * How a rule that restricts both the day of the month and the weekday is read. `both`: a day must match both fields. `crontab`: a day
   * must match either, unless one of the fields begins with `*`. Default: `both`, with a warning for such a rule.
   */
  readonly dayFields?: 'both' | 'crontab';
  /**
   * What becomes of slots at which no instance was there. `once`: the newest one runs late. `skip`: none does. `{ all: n }`: the last n
   * run, one after the other. Default: `once`.
   */
  readonly missed?: 'once' | 'skip' | { readonly all: number };
  /** How late a run may start, in milliseconds, at least 10,000. Default: Infinity, so until the next slot. */
  readonly startWithin?: number;
  /**
   * What becomes of a slot while the run before it has not ended. `forbid`: it is left out. `queue`: it waits until that run has ended or
   * the next slot comes. `allow`: both run. Default: `forbid`.
   */
  readonly overlap?: 'forbid' | 'queue' | 'allow';
  /** How often a run may be tried again after it has failed or its instance has died. Default: 0, at most once. */
  readonly retries?: number;
  /** Runs start up to so many milliseconds late, each by its own measure: for rules that many schedules share. Default: 0. */
  readonly spread?: number;
  /** How many runs the history keeps. Default: 50. */
  readonly keep?: number;
  /** Of the schedule: instances with a lower one follow the rule of a higher one. Default: 0, the latest registration counts. */
  readonly version?: number;
}

export const CRON_OPTIONS: NamesOf<CronOptions> = {
  rule: true,
  timezone: true,
  dayFields: true,
  missed: true,
  startWithin: true,
  overlap: true,
  retries: true,
  spread: true,
  keep: true,
  version: true,
};

export type Spec = Required<CronOptions>;

/** Shorter than a leader change or a slow start of a process takes, a limit would only lose runs. */
const START_WITHIN_MS_MIN = 10_000;
export const MISSED_MAX = 50;
const KEEP_MAX = 1_000;
const RETRIES_MAX = 100;
const DAY_MS = 86_400_000;
const RULE_LENGTH_MAX = 1_000;

/** Throws INVALID_ARGUMENT, which names the option, its limit and the value. Whether the rule makes sense, its parser knows. */
export function specFrom(options: Readonly<Record<string, unknown>> | CronOptions): Spec {
  const { rule, timezone, dayFields = 'both', missed = 'once', overlap = 'forbid' } = options;
  const { retries = 0, spread = 0, keep = 50, version = 0 } = options;
  // JSON has no Infinity.
  const startWithin = options.startWithin ?? Infinity;
  if (typeof rule !== 'string' || rule.length > RULE_LENGTH_MAX) {
    throw invalid(`rule must be text of at most ${RULE_LENGTH_MAX} characters such as '0 3 * * *'`, rule);
  }
  checkTimezone(timezone);
  if (dayFields !== 'both' && dayFields !== 'crontab')
    throw invalid("dayFields must be 'both' or 'crontab'", dayFields);
  if (startWithin !== Infinity) checkInteger('startWithin', startWithin, START_WITHIN_MS_MIN);
  checkInteger('retries', retries, 0, RETRIES_MAX);
  checkInteger('spread', spread, 0, DAY_MS);
  checkInteger('keep', keep, 1, KEEP_MAX);
  checkInteger('version', version, 0);
  return {
    rule,
    timezone,
    dayFields,
    missed: missedFrom(missed, keep as number),
    startWithin: startWithin as number,
    overlap: overlapFrom(overlap),
    retries: retries as number,
    spread: spread as number,
    keep: keep as number,
    version: version as number,
  };
}

function missedFrom(missed: unknown, keep: number): Spec['missed'] {
  if (missed === 'once' || missed === 'skip') return missed;
  if (typeof missed !== 'object' || missed === null || !('all' in missed)) {
    throw invalid("missed must be 'once', 'skip' or { all: number }", missed);
  }
  checkInteger('missed.all', missed.all, 1, Math.min(MISSED_MAX, keep));
  return { all: missed.all as number };
}

export function overlapFrom(overlap: unknown): Spec['overlap'] {
  if (overlap === 'forbid' || overlap === 'queue' || overlap === 'allow') return overlap;
  throw invalid("overlap must be 'forbid', 'queue' or 'allow'", overlap);
}

function invalid(rule: string, value: unknown): QuorateError {
  return new QuorateError('INVALID_ARGUMENT', { detail: `${rule}, not ${JSON.stringify(value) ?? String(value)}` });
}
