/** Detects unknown options at run time, such as typos. TypeScript only catches them in object literals. */
import { type Logger, warnOnce } from '../lib/logger.js';
import { invalidArgument } from './quorate-error.js';

/** An object with one key per option, so that the compiler checks that the list of option names is complete. */
export type NamesOf<Options> = { readonly [Name in keyof Options]-?: true };

/** Returns a warning that lists the options in `given` that are not `known`, if any. `of` names the method. */
export function unknownOptionsWarning(
  of: string,
  given: unknown,
  known: Readonly<Record<string, true>>,
): string | undefined {
  if (typeof given !== 'object' || given === null) return undefined;
  const unknown = Object.entries(given).filter(([name, value]) => value !== undefined && !Object.hasOwn(known, name));
  if (unknown.length === 0) return undefined;
  const names = unknown.map(([name]) => JSON.stringify(name)).join(', ');
  return `${of} ignores ${names}: its options are ${Object.keys(known).join(', ')}`;
}

/**
 * Options that a method tolerates even if it does not use them, because programs often pass one options object to
 * several calls. A method still rejects those that it would be misleading to ignore, such as `revision` on a put.
 */
const SHARED_OPTIONS: ReadonlySet<string> = new Set([
  ...['signal', 'timeout', 'consistency', 'revision', 'limit', 'keysOnly', 'sort', 'pageSize', 'invalid'],
  ...['lease', 'keepLease', 'prevKv', 'physical', 'keys', 'from', 'allowFuture', 'initial'],
  ...[
    'ttl',
    'priority',
    'lockDelay',
    'metadata',
    'keepFor',
    'queue',
    'permits',
    'weight',
    'value',
    'stopTimeout',
    'count',
  ],
]);

const ALL_SHARED = [...SHARED_OPTIONS];

/** Shared options that a write rejects, because their caller expects a condition or a limit. */
export const MISLEADING_IN_WRITES: readonly string[] = ['revision', 'limit'];
export const CALL_OPTIONS = { signal: true, timeout: true } as const;

/**
 * Throws INVALID_ARGUMENT if `given` has an option that is not in `known`. SHARED_OPTIONS are tolerated too, except
 * those listed in `misleading`. Undefined and null values, methods and getters are not checked.
 */
export function checkOptions(
  method: string,
  given: unknown,
  known: Readonly<Record<string, true>>,
  misleading: readonly string[] = [],
): void {
  if (typeof given !== 'object' || given === null) return;
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(known, name) || (SHARED_OPTIONS.has(name) && !misleading.includes(name))) continue;
    const value: unknown = Object.getOwnPropertyDescriptor(given, name)?.value;
    if (value === undefined || value === null || typeof value === 'function') continue;
    const detail = `${method} has no option ${JSON.stringify(name)}: its options are ${Object.keys(known).join(', ') || 'none'}`;
    throw invalidArgument(detail);
  }
}

/** Like `checkOptions`, but tolerates no shared option. */
export function checkOptionsStrictly(method: string, given: unknown, known: Readonly<Record<string, true>>): void {
  checkOptions(method, given, known, ALL_SHARED);
}

/** Like `checkOptions`, and also logs one warning about the tolerated options that the method ignores. */
export function checkOptionsAndWarn(
  logger: Logger,
  ...[method, given, known, misleading]: Parameters<typeof checkOptions>
): void {
  checkOptions(method, given, known, misleading);
  const warning = unknownOptionsWarning(method, given, known);
  if (warning !== undefined) warnOnce(logger, warning);
}
