/**
 * The frame of every stored record: CRC-32 over key and payload, then the payload. Iterators of the engines do not
 * verify their own checksums, and a value under the wrong key is as wrong as a flipped bit; both end here.
 */
import { crc32 } from 'node:zlib';
import { CRC32, CRC_START, crcOver } from '../../lib/crc.js';
import { writeUint32 } from '../../lib/wire-writer.js';
import { StorageCorruptionError } from '../storage-errors.js';

export const CRC_BYTES = 4;

/** The code of Node.js takes less time for larger ones. */
const SHORT_BYTES_MAX = 512;

/** The largest record, frame included: the largest request that a member can be configured to take, and room around. */
export const RECORD_BYTES_MAX = 48 * 1024 * 1024;

/** `key`: of a state record its subkey, else the whole key. */
export function frameRecord(key: Buffer, payload: Uint8Array): Buffer {
  const record = Buffer.allocUnsafe(CRC_BYTES + payload.length);
  record.set(payload, CRC_BYTES);
  return sealRecord(key, record);
}

/** Fills in the checksum, for which `record` has left room before its payload. */
export function sealRecord(key: Buffer, record: Buffer): Buffer {
  if (record.length > RECORD_BYTES_MAX) {
    throw new RangeError(`a record of ${record.length} bytes was to be stored, the limit is ${RECORD_BYTES_MAX}`);
  }
  writeUint32(record, 0, checksum(key, 0, record));
  return record;
}

/** The payload, a view into `record`. `what` names the record in the StorageCorruptionError. */
export function openRecord(key: Buffer, record: Buffer, what: string, index?: number): Buffer {
  if (!isIntact(key, record)) throw damagedRecord(what, index);
  return record.subarray(CRC_BYTES);
}

export function damagedRecord(what: string, index?: number): StorageCorruptionError {
  return new StorageCorruptionError(`${what} is corrupt: its checksum does not match what is stored`, index);
}

/** `keyStart`: where the key begins in `key`. */
export function isIntact(key: Buffer, record: Buffer, keyStart = 0): boolean {
  return record.length >= CRC_BYTES && record.readUInt32BE(0) === checksum(key, keyStart, record);
}

function checksum(key: Buffer, keyStart: number, record: Buffer): number {
  if (record.length > SHORT_BYTES_MAX) return crc32(record.subarray(CRC_BYTES), crc32(key.subarray(keyStart)));
  const ofKey = crcOver(CRC32, CRC_START, key, keyStart, key.length);
  return ~crcOver(CRC32, ofKey, record, CRC_BYTES, record.length) >>> 0;
}
