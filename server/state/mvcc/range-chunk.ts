/** Divides a streamed range into chunks that are small enough to read and encode without blocking the event loop. */
import type { ByteString } from '../../lib/bytes.ts';
import type { RangeQuery } from '../model/command.ts';
import { exclusiveEnd, isSingleKey } from '../model/key-range.ts';
import { afterAllOf } from './revision.ts';
import type { Store } from './store.ts';

/** The keys that one chunk examines, including those that do not exist at its revision. */
export const CHUNK_KEYS_MAX = 1_000;
/** A chunk ends with the key that brings it to this size. Values count even for `keysOnly`, which loads old ones too. */
export const CHUNK_BYTES = 256 * 1024;

/**
 * Returns the key before which the first chunk of `query` ends. Returns undefined if that chunk holds all keys that the
 * query returns, in which case the rest of the range is only counted.
 */
export function chunkEnd(store: Store, query: RangeQuery): ByteString | undefined {
  if (query.countOnly || isSingleKey(query)) return undefined;
  const at = afterAllOf(query.revision > 0 ? query.revision : store.revision);
  let keysLeft = query.limit > 0 ? query.limit : Infinity;
  let bytes = 0;
  let endBySize: ByteString | undefined;
  const endByCount = store.scanAt(at, query.key, exclusiveEnd(query), CHUNK_KEYS_MAX, (history, key) => {
    if (bytes >= CHUNK_BYTES) {
      endBySize = key;
      return false;
    }
    const size = history.bytesAt(at);
    bytes += size;
    if (size > 0) keysLeft -= 1;
    return keysLeft > 0;
  });
  return endBySize ?? endByCount;
}
