/** Validates the options of a schedule and fills in their defaults. */
import type { ProgressOptions } from '../../api/progress.ts';
import { parseJsonObject, stringOrUndefined } from '../../../common/recipes/fields.ts';
import { slotIn, slotText } from '../../../common/recipes/schedule-keys.ts';
import type { SpecTiming } from '../../../common/recipes/schedule-records.ts';
import { TTL_MS_MAX } from '../../calls/expiring-writes.ts';
import { checkTtl } from '../../core/durations.ts';
import { checkInteger } from '../../core/numbers.ts';
import type { NamesOf } from '../../core/option-names.ts';
import { type LeaseTerms, TTL_MS } from '../../core/lease-terms.ts';
import { outageGraceOf, type OutageOptions } from '../../core/outage-options.ts';
import { invalidArgument, type QuorateError, textOf } from '../../core/quorate-error.ts';
import type { Limits } from '../supervision/owned.ts';
import { DAY_MS } from './days.ts';
import { type IntervalTiming, type RuleTiming, type Timing, TIMING_OPTIONS, timingIn } from './timing.ts';

/** Options of `client.cron` with a cron rule. An invalid option is rejected with INVALID_ARGUMENT. */
export interface CronOptions extends Omit<RuleTiming, 'every'>, OutageOptions, ProgressOptions {
  /**
   * How to catch up on scheduled times that passed while no instance was running. `once` runs the newest, `skip` runs
   * none, and `{ all: n }` runs the last n in order (n is at most 50, and at most `keep`). Default: `once`.
   */
  readonly missed?: 'once' | 'skip' | { readonly all: number };
  /** How late a run may start, in ms (at least 10,000), before it counts as missed. Default: Infinity. */
  readonly startWithin?: number;
  /**
   * What to do if the previous run has not ended. `forbid` skips the new run, `queue` delays it until the previous run
   * ends or a newer one is due, and `allow` runs both concurrently. Default: `forbid`.
   */
  readonly overlap?: 'forbid' | 'queue' | 'allow';
  /** The maximum number of retries after a run fails or its instance dies, up to 100. Default: 0 (at most once). */
  readonly retries?: number;
  /** Delays each run by a hash-based jitter of up to this many ms, so schedules do not start together. Default: 0. */
  readonly spread?: number;
  /** The number of runs to retain in the history, from 1 to 1,000. Default: 50. */
  readonly keep?: number;
  /**
   * The version of these options. The highest version wins, and among equals the latest registration, until no live
   * instance has had its options for ten minutes. Default: 0.
   */
  readonly version?: number;
  /**
   * Closes this client's schedule of the same name, if it has one, instead of rejecting with INVALID_ARGUMENT. Use it
   * where a hot reload runs the registration again. Default: false.
   */
  readonly replace?: boolean;
  /**
   * How many milliseconds a job keeps its lock after the schedule or client has begun to close. Then its `signal` aborts
   * and the run counts as failed. It applies only to this instance. Default: Infinity.
   */
  readonly stopTimeout?: number;
  /**
   * How many milliseconds a run may take. Then its `signal` aborts, it counts as failed, and neither its retry nor later runs
   * wait for it. It applies only to this instance. Default: Infinity, so a run that hangs blocks all later runs.
   */
  readonly jobTimeout?: number | undefined;
  /**
   * How many milliseconds a healthy run can take. Monitoring treats it like a successful run in the history, and reports a
   * run as hung only after three times the longest one. It ends no run, and applies only to this instance. Default: none.
   */
  readonly expectedDuration?: number | undefined;
  /**
   * The TTL of a run's lease in milliseconds (at least 1,000), which is how long a dead instance blocks the next run. A
   * run outlasts an outage of two thirds of it. It applies only to this instance. Default: 10,000.
   */
  readonly ttl?: number;
}

/** Options of `client.cron` with a fixed interval: `every` replaces `rule`, `timezone` and `dayFields`. */
export interface IntervalCronOptions extends IntervalTiming, Omit<CronOptions, keyof Timing> {}

export const CRON_OPTIONS: NamesOf<IntervalCronOptions> = {
  ...TIMING_OPTIONS,
  missed: true,
  startWithin: true,
  overlap: true,
  retries: true,
  spread: true,
  keep: true,
  version: true,
  replace: true,
  stopTimeout: true,
  jobTimeout: true,
  expectedDuration: true,
  progressTimeout: true,
  ttl: true,
  outageGrace: true,
};

/** The stored options other than the timing. */
export type Policy = Required<Omit<CronOptions, keyof Timing | 'replace' | LocalOptionName>>;

export type Spec = Timing & Policy;

/** The options that apply only to this instance, and are not stored in the spec. */
type LocalOptionName = 'ttl' | 'stopTimeout' | 'jobTimeout' | 'expectedDuration' | 'progressTimeout' | 'outageGrace';

export interface LocalOptions {
  readonly terms: LeaseTerms;
  readonly stopTimeout: number | undefined;
  readonly limits: Limits;
  readonly expectedMs: number | undefined;
}

export type StoredSpec = Spec & SpecTiming & TimingChange & Origin;

interface Origin {
  /** Set if the instance that has stored the options also confirms them, so that they can be replaced when unused. */
  readonly isRevocable?: true | undefined;
  /** A malformed rule that was replaced because it was unused. Its instances may still start. */
  readonly formerRule?: string | undefined;
}

interface TimingChange {
  /**
   * When the current timing was registered. A run that was due at or before this time is skipped, unless `carried`
   * lists it as still pending from the previous timing.
   */
  readonly since: number;
  /**
   * The scheduled times that were still pending when the timing changed and that match both the old and the new
   * timing, in ascending order.
   */
  readonly carried: readonly number[];
}

/** The minimum of `startWithin`. A lower value would lose runs to a normal leader election or a slow process start. */
const START_WITHIN_MS_MIN = 10_000;
export const MISSED_MAX = 50;
const KEEP_MAX = 1_000;
const EXPECTED_MS_MAX = 365 * DAY_MS;
const RETRIES_MAX = 100;

export function localOptionsFrom(options: Pick<CronOptions, LocalOptionName>): LocalOptions {
  const duration = (name: 'ttl' | 'jobTimeout' | 'expectedDuration', max: number): number | undefined => {
    const ms = options[name] ?? undefined;
    if (ms === undefined || (typeof ms === 'number' && ms > 0 && ms <= max)) return ms;
    throw invalidArgument(`the ${name} of a schedule must be above 0 and at most ${max} ms, not ${textOf(ms)}`);
  };
  const ttl = duration('ttl', TTL_MS_MAX) ?? TTL_MS;
  checkTtl('ttl', ttl);
  const jobTimeout = duration('jobTimeout', Infinity) ?? Infinity;
  const expectedMs = duration('expectedDuration', EXPECTED_MS_MAX);
  const limits = { jobTimeout, progressTimeout: options.progressTimeout ?? Infinity };
  return {
    terms: { ttl, outageGraceMs: outageGraceOf(options) },
    stopTimeout: options.stopTimeout,
    limits,
    expectedMs,
  };
}

/** Returns the options with defaults, or throws INVALID_ARGUMENT. The rule's syntax is checked later, by its parser. */
export function specFrom(options: CronOptions | IntervalCronOptions): Spec {
  return { ...timingIn(options), ...policyFrom(options) };
}

export function policyFrom(options: Readonly<Partial<Record<keyof Policy, unknown>>>): Policy {
  const { missed = 'once', overlap = 'forbid', retries = 0, spread = 0, keep = 50, version = 0 } = options;
  // A stored spec has null here, because JSON cannot represent Infinity.
  const startWithin = options.startWithin ?? Infinity;
  if (startWithin !== Infinity) checkInteger('startWithin, in milliseconds,', startWithin, START_WITHIN_MS_MIN);
  checkInteger('retries', retries, 0, RETRIES_MAX);
  checkInteger('spread', spread, 0, DAY_MS);
  checkInteger('keep', keep, 1, KEEP_MAX);
  checkInteger('version', version, 0);
  return {
    missed: missedFrom(missed, keep as number),
    startWithin: startWithin as number,
    overlap: overlapFrom(overlap),
    retries: retries as number,
    spread: spread as number,
    keep: keep as number,
    version: version as number,
  };
}

export function specText({ since, carried, ...spec }: StoredSpec): string {
  return JSON.stringify({ ...spec, since: slotText(since), carried: carried.map(slotText) });
}

export function storedSpecFrom(text: string): StoredSpec | undefined {
  const stored = parseJsonObject(text);
  const since = typeof stored['since'] === 'string' ? slotIn(stored['since']) : undefined;
  if (since === undefined) return undefined;
  try {
    // Release 0.11.0 stores an interval together with the rule that it has replaced.
    const timing = timingIn(stored['every'] === undefined ? stored : { every: stored['every'] });
    const origin: Origin = {
      isRevocable: stored['isRevocable'] === true || undefined,
      formerRule: stringOrUndefined(stored['formerRule']),
    };
    return { ...timing, ...policyFrom(stored), ...origin, since, carried: slotsFrom(stored['carried']) };
  } catch {
    return undefined;
  }
}

function slotsFrom(texts: unknown): readonly number[] {
  return Array.isArray(texts) ? texts.slice(-MISSED_MAX).flatMap((text) => slotIn(String(text)) ?? []) : [];
}

function missedFrom(missed: unknown, keep: number): Spec['missed'] {
  if (missed === 'once' || missed === 'skip') return missed;
  if (typeof missed !== 'object' || missed === null || !('all' in missed)) {
    throw invalid("missed must be 'once', 'skip' or { all: number }", missed);
  }
  checkInteger('missed.all', missed.all, 1, Math.min(MISSED_MAX, keep));
  return { all: missed.all as number };
}

function overlapFrom(overlap: unknown): Spec['overlap'] {
  if (overlap === 'forbid' || overlap === 'queue' || overlap === 'allow') return overlap;
  throw invalid("overlap must be 'forbid', 'queue' or 'allow'", overlap);
}

function invalid(rule: string, value: unknown): QuorateError {
  return invalidArgument(`${rule}, not ${JSON.stringify(value) ?? String(value)}`);
}
