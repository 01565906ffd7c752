/**
 * The rule parser of `node-cron`. The build copies the parser into `rule-parser.js`, so the published packages
 * need no `node-cron`, which fails to load from a CommonJS bundle.
 */
import { parse } from 'node-cron';
import type { RuleFields } from './days.js';

/** Returns the expanded fields of a rule, or throws node-cron's error. */
export const parseFields: (rule: string) => RuleFields = parse;
