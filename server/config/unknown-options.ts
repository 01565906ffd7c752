/** Finds the unknown options of `createConfig` and `startServer`. */
import { suggestion } from './nearest-name.ts';
import { removedOptions } from './removed-options.ts';

/** Returns a problem for each name in `given` that has a value and is not `known`. */
export function checkOptionNames(given: object, known: readonly string[]): readonly string[] {
  return Object.entries(given)
    .filter(([name, value]) => value !== undefined && !known.includes(name))
    .map(([name]) => `${name} ${removedOptions.get(name) ?? `is unknown${suggestion(name, known)}`}`);
}
