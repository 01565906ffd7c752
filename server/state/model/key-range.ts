/** etcd's convention for selecting keys with a (key, rangeEnd) pair. */
import type { ByteString } from '../../lib/bytes.ts';

/** The `rangeEnd` that selects every key >= `key`. */
export const FROM_KEY_ON: ByteString = '\0';

export interface KeyRange {
  readonly key: ByteString;
  /** '' selects the single key and '\0' every key >= `key`. Any other value selects [key, rangeEnd). */
  readonly rangeEnd: ByteString;
}

export function isSingleKey(range: KeyRange): boolean {
  return range.rangeEnd === '';
}

/** Returns the exclusive end of a multi-key range, or undefined if the range has no upper bound. */
export function exclusiveEnd(range: KeyRange): ByteString | undefined {
  return range.rangeEnd === FROM_KEY_ON ? undefined : range.rangeEnd;
}

export function singleKeyRange(key: ByteString): KeyRange {
  return { key, rangeEnd: '' };
}

/** Returns the range of all keys that start with `prefix`. For an empty one, the range's `key` is not a valid key. */
export function prefixKeyRange(prefix: ByteString): KeyRange {
  let last = prefix.length - 1;
  while (last >= 0 && prefix.charCodeAt(last) === 0xff) last -= 1;
  const rangeEnd = last < 0 ? FROM_KEY_ON : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { key: prefix, rangeEnd };
}

/**
 * Returns the key range `name/...` that etcd's lock and election services use. Permissions on that range also govern
 * Quorate's native lock of that name, so one permission covers both kinds of lock.
 */
export function lockKeysOf(name: ByteString): KeyRange {
  return { key: `${name}/`, rangeEnd: `${name}0` };
}
