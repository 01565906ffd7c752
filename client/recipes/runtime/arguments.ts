/** Checks of the arguments that several recipes take. */
import { invalid } from '../../core/numbers.js';
import { type OptionPolicy, warnOrThrow } from '../../core/option-names.js';

export function checkFunction(what: string, value: unknown): void {
  if (typeof value !== 'function') throw invalid(`${what} must be a function`, value);
}

/** Rejects a name that is not a string. A number only causes a warning. */
export function checkStringName(policy: OptionPolicy, what: string, name: unknown): void {
  if (typeof name === 'string') return;
  const error = invalid(`${what} must be a string`, name);
  if (typeof name !== 'number') throw error;
  warnOrThrow(policy, what, error);
}
