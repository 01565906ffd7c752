/** A key of the moment is in memory with its value, unless that is large and was not needed since the member started. */
import { assert } from '../../lib/assert.js';
import type { ByteString } from '../../lib/bytes.js';
import type { HeldKeyValue, KeyValue, UnreadKeyValue } from './result.js';

export function isInMemory(version: { readonly key: ByteString }): version is KeyValue {
  return 'value' in version;
}

export function valueBytesOf(kv: HeldKeyValue): number {
  return isInMemory(kv) ? kv.value.length : kv.valueBytes;
}

/** Node.js keeps strings from this length on beside its heap, which has a limit. */
const BESIDE_HEAP_BYTES = 0xfbee9;

/** What a value that is on the disk only will take of the heap. */
export function heapBytesOf({ valueBytes }: UnreadKeyValue): number {
  return valueBytes < BESIDE_HEAP_BYTES ? valueBytes : 0;
}

/** For what a command looks at: whoever applies it has read that before, see unread-values.ts. */
export function wholeOf(kv: HeldKeyValue): KeyValue {
  assert(isInMemory(kv), 'a value is looked at that was not read', { revision: kv.modRevision });
  return kv;
}
