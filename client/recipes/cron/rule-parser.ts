/** Parses cron rules with the parser of `node-cron`, which is loaded on first use. */
import { invalidArgument, messageOf } from '../../core/quorate-error.ts';
import type { RuleFields } from './days.ts';

/** Parses a cron rule. Throws INVALID_ARGUMENT with node-cron's message if the rule is invalid. */
export type ParseRule = (rule: string) => RuleFields;

const STEPPED_RANGE = /\b(\d+|[a-z]{3,9})-(\d+)\/(0*[1-9]\d*)/gi;
const WEEKDAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

/** Caches the module, because even a repeated dynamic import is asynchronous and takes time. */
let loaded: { readonly parseFields: ParseRule } | undefined;

export async function loadParser(): Promise<ParseRule> {
  loaded ??= await import('./node-cron-parser.ts');
  const { parseFields } = loaded;
  return (rule) => {
    try {
      return parseFields(rule);
    } catch (error) {
      try {
        return parseFields(trimRangeEnds(rule));
      } catch {
        throw invalidArgument(`rule ${JSON.stringify(rule)}: ${messageOf(error)}`, { cause: error });
      }
    }
  };
}

/**
 * Lowers the end of each range to the last value that its step reaches: `1-24/2` becomes `1-23/2`. node-cron 4.6.0
 * accepts such an end beyond the field's maximum, so programs and stored rules have it. node-cron 4.6.2 rejects it.
 */
function trimRangeEnds(rule: string): string {
  return rule.replaceAll(STEPPED_RANGE, (range, start: string, end: string, step: string) => {
    const length = Number(end) - valueOf(start);
    if (Number.isNaN(length) || length < 0) return range;
    return `${start}-${Number(end) - (length % Number(step))}/${step}`;
  });
}

/** Returns the value of a number, weekday or month in a rule, or NaN for another word. */
function valueOf(word: string): number {
  const name = word.slice(0, 3).toLowerCase();
  if (WEEKDAYS.includes(name)) return WEEKDAYS.indexOf(name);
  if (MONTHS.includes(name)) return MONTHS.indexOf(name) + 1;
  return Number(word);
}
