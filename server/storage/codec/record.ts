/**
 * Frames every stored record as a CRC-32 of key and payload, followed by the payload. It also protects the record
 * in memory and in a snapshot, and detects a value that is stored under the wrong key.
 */
import { crc32 } from 'node:zlib';
import { CRC32, CRC_START, crcOver } from '../../lib/crc.ts';
import { writeUint32 } from '../../lib/wire-writer.ts';
import { StorageCorruptionError } from '../storage-errors.ts';

export const CRC_BYTES = 4;

/** Above this record size, Node's native CRC-32 is faster than the JavaScript loop. */
const SHORT_BYTES_MAX = 512;

/** The maximum size of a framed record: the largest configurable request size, plus headroom. */
export const RECORD_BYTES_MAX = 48 * 1024 * 1024;

/**
 * Returns `payload` preceded by a checksum of `key` and `payload`. For a record of the replicated state, pass
 * `stateSubkey(key)`, which is the same on every member.
 */
export function frameRecord(key: Buffer, payload: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(CRC_BYTES + payload.length);
  record.set(payload, CRC_BYTES);
  return sealRecord(key, record);
}

/** Writes the checksum into the first four bytes of `record`, which the caller has reserved. */
export function sealRecord(key: Buffer, record: Buffer): Buffer {
  if (record.length > RECORD_BYTES_MAX) {
    throw new RangeError(`cannot store a record of ${record.length} bytes, the limit is ${RECORD_BYTES_MAX}`);
  }
  writeUint32(record, 0, checksum(key, 0, record));
  return record;
}

/** Verifies the checksum and returns the payload without copying. `what` names the record in a corruption error. */
export function openRecord(key: Buffer, record: Buffer, what: string, index?: number): Buffer {
  if (!isIntact(key, record)) throw checksumMismatch(what, index);
  return record.subarray(CRC_BYTES);
}

export function checksumMismatch(what: string, index?: number): StorageCorruptionError {
  return new StorageCorruptionError(`${what} is corrupt: its checksum does not match what is stored`, index);
}

/** Returns whether the record's checksum is valid. It covers `key` from offset `keyStart` on. */
export function isIntact(key: Buffer, record: Buffer, keyStart = 0): boolean {
  return record.length >= CRC_BYTES && record.readUInt32BE(0) === checksum(key, keyStart, record);
}

function checksum(key: Buffer, keyStart: number, record: Buffer): number {
  if (record.length > SHORT_BYTES_MAX) return crc32(record.subarray(CRC_BYTES), crc32(key.subarray(keyStart)));
  const ofKey = crcOver(CRC32, CRC_START, key, keyStart, key.length);
  return ~crcOver(CRC32, ofKey, record, CRC_BYTES, record.length) >>> 0;
}
