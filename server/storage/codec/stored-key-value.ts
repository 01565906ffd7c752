/** The fields that Quorate's and etcd's protobuf messages for a key-value pair have in common. */
import { byteStringFrom } from '../../lib/bytes.js';
import { safeInteger } from '../../lib/integers.js';
import type { KeyValue } from '../../state/model/result.js';

interface StoredKeyValue {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  readonly lease: bigint;
}

export function keyValueFrom(stored: StoredKeyValue): KeyValue {
  return {
    key: byteStringFrom(stored.key),
    value: byteStringFrom(stored.value),
    createRevision: safeInteger(stored.createRevision),
    modRevision: safeInteger(stored.modRevision),
    version: safeInteger(stored.version),
    lease: stored.lease,
  };
}
