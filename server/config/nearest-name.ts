/** Suggests the intended name for a misspelled option. */
import { closestMatch } from 'leven';

const DISTANCE_MAX = 3;

/** Returns ' (did you mean "data-dir"?)', or '' if no known name is close. Ignores case and separators. */
export function suggestion(name: string, known: readonly string[]): string {
  const plain = (text: string): string => text.toLowerCase().replace(/[^a-z0-9]/g, '');
  const wanted = plain(name);
  const near = closestMatch(wanted, known.map(plain), { maxDistance: Math.min(DISTANCE_MAX, wanted.length >> 1) });
  const found = known.find((candidate) => plain(candidate) === near);
  return found === undefined ? '' : ` (did you mean "${found}"?)`;
}
