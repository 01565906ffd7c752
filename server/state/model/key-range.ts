/** etcd's convention for selecting keys with a (key, rangeEnd) pair. */
import type { ByteString } from '../../lib/bytes.js';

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
export function endOf(range: KeyRange): ByteString | undefined {
  return range.rangeEnd === FROM_KEY_ON ? undefined : range.rangeEnd;
}
