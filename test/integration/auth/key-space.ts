/**
 * A small key space that represents all keys: any two different ranges with boundaries in `BOUNDARIES` differ in some key of
 * `KEYS`. Keys are byte strings, as in server/lib/bytes.ts.
 */

/** The range end that means "no upper bound". */
export const OPEN_END = '\0';

/** Names of locks and elections. `d/m` lies under the prefix of `d`. */
export const NAMES = ['b', 'c', 'd', 'd/m'] as const;

/**
 * The range boundaries, sorted. They include each letter's prefix range, from `/` to `0`, and a nested name within it.
 */
export const BOUNDARIES: readonly string[] = ['a', 'b', 'c', 'd', 'e'].flatMap((letter) =>
  ['', '\0', '/', '/m', '/m/', '/m0', '0'].map((rest) => letter + rest),
);

/** The lowest key, each boundary, its immediate successor, and a key that no range selects on its own. */
export const KEYS: readonly string[] = ['\0', ...BOUNDARIES.flatMap((mark) => [mark, `${mark}\0`, `${mark}\0\u0001`])];

export interface Span {
  readonly key: string;
  /** As in etcd: empty selects only `key`, and `OPEN_END` selects all keys from `key` on. */
  readonly rangeEnd: string;
}

export function isIn({ key, rangeEnd }: Span, candidate: string): boolean {
  if (rangeEnd === '') return candidate === key;
  return candidate >= key && (rangeEnd === OPEN_END || candidate < rangeEnd);
}

/** Returns the representative keys in a range. An empty range is treated as its start key. */
export function keysIn(span: Span): readonly string[] {
  const keys = KEYS.filter((key) => isIn(span, key));
  return keys.length === 0 ? [span.key] : keys;
}

/** Returns representative keys under the prefix `name/`, which etcd's locks use. Two belong to no nested name. */
export function keysOfName(name: string): readonly string[] {
  const below = KEYS.filter((key) => key.startsWith(`${name}/`));
  return [...below, `${name}/`, `${name}/\0\u0001`];
}
