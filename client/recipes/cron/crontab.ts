/** Bridges the differences between node-cron's rules and those of crontab and Kubernetes CronJobs. */
import { invalidArgument } from '../../core/quorate-error.js';
import type { ParseRule } from './rule-parser.js';
import { type Slots, slotsOf } from './slots.js';
import type { Spec } from './spec.js';

/** The highest value of each field, from seconds to weekdays. */
const FIELD_MAX = [59, 59, 23, 31, 12, 6];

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
    const respelled = fields.map((field, index) => respell(field, FIELD_MAX.at(index - fields.length) ?? 0)).join(' ');
    parse(respelled);
    return respelled;
  }
}

/** Returns the scheduled times of a rule, combining its two day fields as `dayFields` selects. */
export function ruleSlots({ rule, timezone, dayFields }: Spec, parse: ParseRule): Slots {
  // In crontab, a day field that begins with `*` counts as unrestricted, also with a step.
  const isEitherDay = dayFields === 'crontab' && dayFieldsOf(rule).every((field) => !/^[*?]/.test(field));
  return slotsOf({ ...parse(rule), isEitherDay }, timezone);
}

/** Returns a warning if the rule restricts both the day of the month and the weekday. */
export function dayFieldsWarning(rule: string): string | undefined {
  if (dayFieldsOf(rule).some((field) => field === '*' || field === '?')) return undefined;
  return (
    `rule ${JSON.stringify(rule)} runs only on days that match both day fields, while crontab runs when either matches. ` +
    "Set dayFields (--day-fields in quoratectl) to 'crontab' or 'both'"
  );
}

function findRuleError(rule: string): string | undefined {
  if (/^(CRON_)?TZ=/.test(rule)) return 'remove the TZ= or CRON_TZ= prefix and pass the zone as the timezone option';
  if (/^@(every|reboot)\b/.test(rule))
    return "@every and @reboot name no fixed times: use a rule such as '*/5 * * * *'";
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
