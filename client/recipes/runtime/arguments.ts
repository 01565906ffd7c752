/** Checks of the arguments that several recipes take. */
import { invalid } from '../../core/numbers.ts';

export function checkFunction(what: string, value: unknown): void {
  if (typeof value !== 'function') throw invalid(`${what} must be a function`, value);
}

export function checkStringName(what: string, name: unknown): void {
  if (typeof name !== 'string') throw invalid(`${what} must be a string`, name);
}
