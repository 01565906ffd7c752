/** Detects unknown options at run time, such as typos. TypeScript only catches them in object literals. */
import { wrongType } from './argument-types.js';
import { createWarningLogger, type Logger, warnOnce } from '../lib/logger.js';
import { checkDurations } from './durations.js';
import { invalidArgument, type QuorateError } from './quorate-error.js';

/** An object with one key per option, so that the compiler checks that the list of option names is complete. */
export type NamesOf<Options> = { readonly [Name in keyof Options]-?: true };

/** How a client treats unknown options. See `ConnectOptions.strictOptions`. */
export interface OptionPolicy {
  readonly logger: Logger;
  readonly strictOptions?: boolean | undefined;
}

/** The policy of code that has no client, such as a decorator. It emits process warnings. */
export const DEFAULT_POLICY: OptionPolicy = { logger: createWarningLogger() };

/** The property in which a lease repeats its `revision`. It survives object spread, so copies are recognized too. */
export const LEASE_REVISION = Symbol.for('@quorate/client/lease-revision');

/**
 * Returns whether `options.revision` is the field of a lease, which programs pass as options for its `signal`. As an
 * option, that revision would cause a stale read.
 */
export function hasLeaseRevision(options: {
  readonly revision?: unknown;
  readonly [LEASE_REVISION]?: unknown;
}): boolean {
  return options.revision !== undefined && options[LEASE_REVISION] === options.revision;
}

/**
 * Options that `rejectUnshared` leaves to the policy, because programs often pass one options object to
 * several calls. A method still rejects those that it would be misleading to ignore, such as `revision` on a put.
 */
const SHARED_OPTIONS: ReadonlySet<string> = new Set([
  ...['signal', 'timeout', 'consistency', 'revision', 'limit', 'keysOnly', 'sort', 'pageSize', 'invalid'],
  ...['lease', 'keepLease', 'prevKv', 'physical', 'keys', 'from', 'allowFuture', 'initial'],
  ...[
    'ttl',
    'releaseOnDisconnect',
    'outageGrace',
    'priority',
    'lockDelay',
    'metadata',
    'keepFor',
    'queue',
    'permits',
    'weight',
    'value',
    'stopTimeout',
    'progressTimeout',
    'count',
  ],
]);

export type OptionFilter = (name: string, given: object) => boolean;

/** Rejects every unknown option. New methods use this filter. */
export const rejectAll: OptionFilter = () => true;

/** Rejects unknown options, except the SHARED_OPTIONS that are not `misleading`. */
export function rejectUnshared(misleading: readonly string[] = []): OptionFilter {
  return (name) => !SHARED_OPTIONS.has(name) || misleading.includes(name);
}

/** Ignoring `revision` would overwrite a value that the caller expects a condition to protect. */
export const losesDataInPut: OptionFilter = (name, given) => name === 'revision' && !hasLeaseRevision(given);
/** Ignoring `revision` or `limit` would delete keys that the caller expects to keep. */
export const losesDataInDelete: OptionFilter = (name, given) => name === 'limit' || losesDataInPut(name, given);

/** Shared options that a write rejects, because their caller expects a condition or a limit. */
export const MISLEADING_IN_WRITES: readonly string[] = ['revision', 'limit'];
export const CALL_OPTIONS = { signal: true, timeout: true } as const;

type Known = Readonly<Record<string, true>>;

/** An option that was passed to a method that does not have it. */
export interface UnknownOption {
  readonly method: string;
  readonly name: string;
  readonly known: Known;
}

/**
 * Returns the options in `given` that are not `known`, except undefined values and getters.
 * Throws INVALID_ARGUMENT for one that `isRejected` selects, unless its value is null or a function, and for
 * null in the place of options that the method reads.
 */
export function findUnknownOptions(
  method: string,
  given: unknown,
  known: Known,
  isRejected?: OptionFilter,
): readonly UnknownOption[] {
  if (given === null && Object.keys(known).length > 0)
    throw wrongType(`the options of ${method} must be an object`, given);
  if (typeof given !== 'object' || given === null) return [];
  const found: UnknownOption[] = [];
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(known, name)) continue;
    const value: unknown = Object.getOwnPropertyDescriptor(given, name)?.value;
    if (value === undefined) continue;
    const option = { method, name, known };
    if (value !== null && typeof value !== 'function' && isRejected?.(name, given))
      throw invalidArgument(describe(option, 'has no option'));
    found.push(option);
  }
  return found;
}

/** Reports bad input that the call can proceed with: logs one warning per `key`, or throws `error` under `strictOptions`. */
export function warnOrThrow(policy: OptionPolicy, key: string, error: QuorateError): void {
  if (policy.strictOptions) throw error;
  warnOnce(policy.logger, key, error.detail);
}

/** Logs one warning per option name, or throws INVALID_ARGUMENT if the client has `strictOptions`. */
export function reportUnknownOptions(policy: OptionPolicy, options: readonly UnknownOption[]): void {
  for (const option of options) {
    if (policy.strictOptions) throw invalidArgument(describe(option, 'has no option'));
    warnOnce(policy.logger, option.name, describe(option, 'ignores'));
  }
}

/**
 * Checks the option names in `given`. An unknown option that `isRejected` selects throws INVALID_ARGUMENT, and `policy`
 * reports the others. A duration that looks like seconds causes a warning.
 */
export function checkOptions(
  policy: OptionPolicy,
  method: string,
  given: unknown,
  known: Known,
  isRejected?: OptionFilter,
): void {
  if (typeof given === 'number' || typeof given === 'string') {
    warnOrThrow(policy, method, wrongType(`the options of ${method} must be an object`, given));
  }
  warnIfCallback(policy, method, given);
  reportUnknownOptions(policy, findUnknownOptions(method, given, known, isRejected));
  if (typeof given === 'object' && given !== null) checkDurations(policy.logger, method, given, known);
}

/** Reports a function in the place of the options, as in `mutex.acquire(callback)`. */
export function warnIfCallback({ logger }: OptionPolicy, method: string, options: unknown): void {
  if (typeof options !== 'function') return;
  warnOnce(logger, `callback of ${method}`, `${method} got a function instead of options, and never calls it`);
}

function describe({ method, name, known }: UnknownOption, verb: string): string {
  return `${method} ${verb} ${JSON.stringify(name)}: its options are ${Object.keys(known).join(', ') || 'none'}`;
}
