/** Bridges the differences between node-cron's rules and those of crontab and Kubernetes CronJobs. */
import { invalidArgument, type QuorateError } from '../../core/quorate-error.ts';
import type { ParseRule } from './rule-parser.ts';
import { type Slots, slotsOf } from './slots.ts';

/** The fields of a rule. A rule with five fields omits the first. The values of a field repeat in each `period`. */
const FIELDS = [
  { unit: 'second', period: 'minute', min: 0, max: 59 },
  { unit: 'minute', period: 'hour', min: 0, max: 59 },
  { unit: 'hour', period: 'day', min: 0, max: 23 },
  { unit: 'day', period: 'month', min: 1, max: 31 },
  { unit: 'month', period: 'year', min: 1, max: 12 },
  { unit: 'weekday', period: 'week', min: 0, max: 6 },
] as const;
const STEPPED_ITEM = /^(?:[*?]|(\w+)(?:-\w+)?)\/(\d+)$/;
const MONTH =
  'january|february|march|april|june|july|august|september|october|november|december|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec';
const WEEKDAY = 'sunday|monday|tuesday|wednesday|thursday|friday|saturday|sun|mon|tue|wed|thu|fri|sat';
const VALUE = String.raw`(\d+|${MONTH}|${WEEKDAY})`;
/** `*`, `?`, a value or a range, with an optional step. */
const RANGE_ITEM = new RegExp(String.raw`^(?:[*?]|${VALUE}(?:-${VALUE})?)(?:/\d+)?$`, 'i');
/** `L`, `L-3`, `LW`, `15W`, `5L` or `1#2`. */
const DAY_ITEM = new RegExp(String.raw`^(?:L|L-\d+|LW|\d+W|${VALUE}(?:L|#\d))$`, 'i');

/**
 * Returns the rule in node-cron's spelling, which is stored so that clients of every release can parse it. A rule that
 * node-cron accepts is returned unchanged. Throws INVALID_ARGUMENT for an invalid rule.
 */
export function portableRule(rule: string, parse: ParseRule): string {
  const refusal = findRuleError(rule.trim());
  if (refusal !== undefined) {
    throw invalidArgument(`rule ${JSON.stringify(rule)}: ${refusal}`);
  }
  try {
    parse(rule);
    return rule;
  } catch {
    const fields = splitFields(rule);
    const respelled = fields
      .map((field, index) => respell(field, FIELDS.at(index - fields.length)?.max ?? 0))
      .join(' ');
    parse(respelled);
    return respelled;
  }
}

/** Returns the scheduled times of a rule, combining its two day fields as `dayFields` selects. */
export function ruleSlots(
  { rule, timezone, dayFields }: { readonly rule: string; readonly timezone: string; readonly dayFields?: string },
  parse: ParseRule,
): Slots {
  // In crontab, a day field that begins with `*` counts as unrestricted, also with a step.
  const isEitherDay = dayFields === 'crontab' && dayFieldsOf(rule).every((field) => !/^[*?]/.test(field));
  return slotsOf({ ...parse(rule), isEitherDay }, timezone);
}

/** Throws INVALID_ARGUMENT if the rule restricts both the day of the month and the weekday. */
export function checkOneDayField(rule: string): void {
  if (dayFieldsOf(rule).some((field) => /^[*?](\/1)?$/.test(field))) return;
  throw invalidArgument(
    `rule ${JSON.stringify(rule)} restricts both day fields, so it needs dayFields (--day-fields in quoratectl): ` +
      "'crontab' runs on the days that match either field, and 'both' only on those that match both",
  );
}

/** Throws INVALID_ARGUMENT if a step is larger than its field. Such a step matches only the first value of its range. */
export function checkSteps(rule: string): void {
  const fields = splitFields(rule);
  const problems = FIELDS.slice(-fields.length).flatMap(({ unit, period, min, max }, index) =>
    (fields[index] ?? '').split(',').flatMap((item) => {
      const [, first = min, step = 0] = STEPPED_ITEM.exec(item) ?? [];
      const size = max - min + 1;
      if (Number(step) <= size) return [];
      return `${item} matches only ${unit} ${first} of each ${period}, because the field has ${size} values`;
    }),
  );
  if (problems.length === 0) return;
  throw invalidArgument(
    `rule ${JSON.stringify(rule)} has a step that is larger than its field: ${problems.join('; ')}. ` +
      "Put a longer interval into a larger field, as in '0 */2 * * *' for every 2 hours, or use the option every",
  );
}

/**
 * Returns the error for a rule that node-cron accepts, but that is outside the documented grammar. node-cron replaces
 * names and `*` as text, so it reads `2*` as `20-23` and `janfeb` as `12`. It also checks no range that wraps around.
 * Callers accept such a rule if the schedule already has it, because a refusal would stop a running schedule.
 */
export function findGrammarError(rule: string | undefined): QuorateError | undefined {
  if (rule === undefined || rule.trim().startsWith('@')) return undefined;
  const fields = splitFields(rule);
  for (const [index, { unit, min, max }] of FIELDS.slice(-fields.length).entries()) {
    // Both 0 and 7 are Sunday.
    const highest = unit === 'weekday' ? 7 : max;
    const isOutOfRange = (value: string | undefined): boolean => Number(value) < min || Number(value) > highest;
    const wrong = fields[index]?.split(',').find((item) => {
      const range = RANGE_ITEM.exec(item);
      return range === null ? !DAY_ITEM.test(item) : range.slice(1).some(isOutOfRange);
    });
    if (wrong === undefined) continue;
    return invalidArgument(
      `rule ${JSON.stringify(rule)}: ${wrong} is not valid in the ${unit} field, which takes *, a value from ${min} to ` +
        `${highest} or a range, with an optional /step. Separate fields with spaces, and the items of a list with commas`,
    );
  }
  return undefined;
}

function findRuleError(rule: string): string | undefined {
  if (/^(CRON_)?TZ=/.test(rule)) return 'remove the TZ= or CRON_TZ= prefix and pass the zone as the timezone option';
  if (/^@(every|reboot)\b/.test(rule)) {
    return '@every and @reboot name no fixed times: for a fixed interval, use the option every, as in { every: 90 * 60_000 }';
  }
  return undefined;
}

function splitFields(rule: string): readonly string[] {
  return rule.trim().split(/\s+/);
}

function dayFieldsOf(rule: string): readonly string[] {
  const fields = splitFields(rule);
  return [fields.at(-3) ?? '*', fields.at(-1) ?? '*'];
}

/**
 * Rewrites `?` as `*` and `5/10` as `5-MAX/10` for node-cron. An item whose start exceeds `max` is left unchanged, so
 * that it is rejected instead of becoming a range that wraps around.
 */
function respell(field: string, max: number): string {
  const withEnd = (item: string, start: string, step: string): string =>
    Number(start) > max ? item : `${start}-${max}/${step}`;
  return field
    .split(',')
    .map((item) => item.replace(/^\?/, '*').replace(/^(\d+|[a-z]+)\/(\d+)$/i, withEnd))
    .join(',');
}
