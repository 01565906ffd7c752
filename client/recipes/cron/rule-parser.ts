/** Parses cron rules with the parser of `node-cron`, which is loaded on first use. */
import { invalidArgument, messageOf } from '../../core/quorate-error.js';
import type { RuleFields } from './days.js';

/** Parses a cron rule. Throws INVALID_ARGUMENT with node-cron's message if the rule is invalid. */
export type ParseRule = (rule: string) => RuleFields;

/** Caches the module, because even a repeated dynamic import is asynchronous and takes time. */
let loaded: { readonly parseFields: ParseRule } | undefined;

export async function loadParser(): Promise<ParseRule> {
  loaded ??= await import('./node-cron-parser.js');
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
  return rule.replaceAll(/\b(\d+)-(\d+)\/([1-9]\d*)/g, (range, start: string, end: string, step: string) => {
    const length = Number(end) - Number(start);
    if (length < 0) return range;
    return `${start}-${Number(end) - (length % Number(step))}/${step}`;
  });
}
