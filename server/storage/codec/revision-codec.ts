/**
 * Encodes and decodes MVCC revision records. The codec is hand-written because every member stores one record per
 * changed key and reads all of them at startup. It must match the generated protobuf code.
 */
import * as storageProto from '../../../proto/gen/quorate/internal/storage.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import { WireReader } from '../../lib/wire-reader.ts';
import type { WireWriter } from '../../lib/wire-writer.ts';
import type { DeleteCause, KeyValue, PutRevision } from '../../state/model/result.ts';
import type { StoredRevision } from '../member-store.ts';

const tag = {
  key: 0x0a,
  value: 0x12,
  createRevision: 0x18,
  modRevision: 0x20,
  version: 0x28,
  lease: 0x30,
  tombstone: 0x38,
  deleteCause: 0x40,
} as const;

/** An upper bound on the bytes of a revision record besides its key and value. */
const OVERHEAD_BYTES_MAX = 64;

/** Returns an upper bound on the number of bytes that `writeRevision` writes. */
export function revisionSizeMax({ kv }: PutRevision): number {
  return kv.key.length + kv.value.length + OVERHEAD_BYTES_MAX;
}

export function writeRevision(writer: WireWriter, { kv, tombstone, cause }: PutRevision): void {
  const { key, value, createRevision, modRevision, version, lease } = kv;
  if (key !== '') writer.byteStringField(tag.key, key);
  if (tombstone) {
    if (modRevision > 0) writer.varintField(tag.modRevision, modRevision);
    writer.varintField(tag.tombstone, 1);
    if (cause !== undefined) writer.varintField(tag.deleteCause, causeCodes[cause]);
    return;
  }
  if (value !== '') writer.byteStringField(tag.value, value);
  if (createRevision > 0) writer.varintField(tag.createRevision, createRevision);
  if (modRevision > 0) writer.varintField(tag.modRevision, modRevision);
  if (version > 0) writer.varintField(tag.version, version);
  if (lease === 0n) return;
  writer.byte(tag.lease);
  writer.varint64(lease);
}

export const causeCodes = {
  delete: storageProto.DeleteCause.DELETE,
  txn: storageProto.DeleteCause.TXN,
  leaseExpired: storageProto.DeleteCause.LEASE_EXPIRED,
  leaseRevoked: storageProto.DeleteCause.LEASE_REVOKED,
} as const satisfies Record<DeleteCause, storageProto.DeleteCause>;
const CAUSES = Object.keys(causeCodes) as DeleteCause[];

/** Returns undefined for an unknown delete cause, which a snapshot from a newer release may contain. */
export function decodeDeleteCause(code: storageProto.DeleteCause): DeleteCause | undefined {
  return CAUSES.find((cause) => causeCodes[cause] === code);
}

type DecodedRevision = Omit<StoredRevision, 'revision'>;

/** Decodes the revision at offset `start`. Puts take the fast path, and all else falls back to the generated code. */
export function decodeRevision(bytes: Buffer, start = 0): DecodedRevision {
  const reader = new WireReader(bytes, start);
  const kv = {
    key: reader.has(tag.key) ? reader.byteString() : '',
    value: reader.has(tag.value) ? reader.byteString() : '',
    createRevision: reader.has(tag.createRevision) ? reader.varint() : 0,
    modRevision: reader.has(tag.modRevision) ? reader.varint() : 0,
    version: reader.has(tag.version) ? reader.varint() : 0,
    lease: reader.has(tag.lease) ? reader.varint64() : 0n,
  };
  return reader.isAt(bytes.length) ? { tombstone: false, kv } : decodeAny(bytes.subarray(start));
}

function decodeAny(payload: Buffer): DecodedRevision {
  const stored = storageProto.StoredKeyValue.decode(payload);
  const kv = keyValueFrom(stored);
  const cause = decodeDeleteCause(stored.deleteCause);
  return { tombstone: stored.tombstone, kv, ...(cause !== undefined && { cause }) };
}

/** The fields that Quorate's and etcd's protobuf messages for a key-value pair have in common. */
type StoredKeyValue = Pick<storageProto.StoredKeyValue, keyof KeyValue>;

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

export function keyValueToWire(kv: KeyValue): storageProto.StoredKeyValue {
  return {
    key: bytesFrom(kv.key),
    value: bytesFrom(kv.value),
    createRevision: BigInt(kv.createRevision),
    modRevision: BigInt(kv.modRevision),
    version: BigInt(kv.version),
    lease: kv.lease,
    tombstone: false,
    deleteCause: storageProto.DeleteCause.UNSPECIFIED,
  };
}
