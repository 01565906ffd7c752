/** Checks the options of every public method at run time. TypeScript only catches mistakes in object literals. */
import { type Logger, warnOnce } from '../lib/logger.ts';
import { hasMethod, isRecord, wrongType } from './argument-types.ts';
import { invalid } from './numbers.ts';
import { OPTION_TYPES, type OptionName } from './option-types.ts';
import type { PlainOptions } from './plain-options.ts';
import { invalidArgument, type QuorateError } from './quorate-error.ts';

/** An object with one key per option, so that the compiler checks that the list of option names is complete. */
export type NamesOf<Options> = { readonly [Name in Exclude<keyof Options, keyof PlainOptions>]: true };

/** The options of a method. Each name needs an entry in `OPTION_TYPES`. */
export type KnownOptions<Name extends OptionName = never> = Readonly<Record<Name, true>>;

export const CALL_OPTIONS = { signal: true, timeout: true } as const;

/**
 * Throws INVALID_ARGUMENT unless `given` is undefined or an options object, whose fields are `known` and have the right
 * types. A field that is undefined counts as absent. The method checks the range of most values.
 */
export function checkOptions<Name extends OptionName>(method: string, given: unknown, known: KnownOptions<Name>): void {
  if (given === undefined) return;
  const wrongObject = objectProblem(method, given);
  if (wrongObject !== undefined) throw wrongObject;
  for (const name in given) {
    const wrongField = fieldProblem(method, name, Reflect.get(given as object, name), known);
    if (wrongField !== undefined) throw wrongField;
  }
}

/**
 * Returns the valid fields of `given`, and logs a warning for each mistake. It is for the calls that give something up,
 * such as `close` and `release`: a refusal would leave the resource held.
 */
export function usableOptions<Options extends object, Name extends OptionName>(
  logger: Logger,
  method: string,
  given: Options | undefined,
  known: KnownOptions<Name>,
): Partial<Options> {
  const usable: Partial<Options> = {};
  if (given === undefined || given === null) return usable;
  const warn = ({ detail }: QuorateError): void => warnOnce(logger, detail, `${detail}. The call continues without it`);
  const wrongObject = objectProblem(method, given);
  if (wrongObject !== undefined) {
    warn(wrongObject);
    return usable;
  }
  for (const name in given) {
    const wrongField = fieldProblem(method, name, given[name], known);
    if (wrongField === undefined) usable[name] = given[name];
    else warn(wrongField);
  }
  return usable;
}

function objectProblem(method: string, given: unknown): QuorateError | undefined {
  const rule = `the options of ${method} must be an object`;
  if (hasMethod(given, 'assertAlive'))
    return invalidArgument(
      `${rule}, not a lease: pass { lease } to use it, or { signal: lease.signal } to cancel the call`,
    );
  if (hasMethod(given, 'assertHeld')) {
    const advice = 'fence a write with txn().require(owner), or pass { signal: owner.signal } to cancel the call';
    return invalidArgument(`${rule}, not a lock, term, job or item: ${advice}`);
  }
  if (hasMethod(given, 'throwIfAborted')) return invalidArgument(`${rule}, not an AbortSignal: pass { signal }`);
  return isRecord(given) ? undefined : wrongType(rule, given);
}

function fieldProblem(method: string, name: string, value: unknown, known: object): QuorateError | undefined {
  if (value === undefined) return undefined;
  if (!Object.hasOwn(known, name)) {
    const names = Object.keys(known).join(', ') || 'none';
    return invalidArgument(`${method} has no option ${JSON.stringify(name)}: its options are ${names}`);
  }
  const { expected, accepts, isPrintable } = OPTION_TYPES[name as OptionName];
  if (accepts(value)) return undefined;
  const rule = `${name} must be ${expected}`;
  return isPrintable ? invalid(rule, value) : wrongType(rule, value);
}
