/**
 * The rule parser of `node-cron`. The build copies the parser into `rule-parser.js`, so the published packages
 * need no `node-cron`, which fails to load from a CommonJS bundle.
 *
 * The parser stays at 4.6, because it defines the format of stored rules. 4.7 rejects rules that releases have stored,
 * such as `0 24-2 * * *`, and accepts tabs, which their clients cannot parse.
 */
import { parse } from 'node-cron-4.6';
import type { RuleFields } from './days.ts';

/** Returns the expanded fields of a rule, or throws node-cron's error. */
export const parseFields: (rule: string) => RuleFields = parse;
