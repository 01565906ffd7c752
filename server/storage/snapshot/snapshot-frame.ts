/**
 * The wire format of a snapshot between members: a header chunk, any number of record chunks, and a trailer chunk.
 *
 *   magic u32 | kind u8 | sequence u32 | payload bytes u32 | crc u32 | payload          all numbers big-endian
 *   payload of a record chunk:  (subkey bytes u16 | record bytes u32 | subkey | record) ...
 *
 * The CRC covers the fields before it and the payload. Every length is bounds-checked before it is used.
 */
import { crc32 } from 'node:zlib';
import { RECORD_BYTES_MAX } from '../codec/record.ts';
import { SnapshotError } from '../storage-errors.ts';

/** A record chunk is sent once it reaches this size, so it exceeds it by at most one record. */
export const CHUNK_BYTES_TARGET = 256 * 1024;

const MAGIC = 0x51_52_53_31;
const CRC_OFFSET = 13;
const FRAME_BYTES = 17;
const RECORD_HEAD_BYTES = 6;
/** The longest record key that the 16-bit length field allows. The key of a user or role contains its name. */
const SUBKEY_BYTES_MAX = 0xff_ff;

/** Larger chunks are rejected without being parsed. The peer transport must allow messages of this size. */
export const CHUNK_BYTES_MAX: number =
  FRAME_BYTES + CHUNK_BYTES_TARGET + RECORD_HEAD_BYTES + SUBKEY_BYTES_MAX + RECORD_BYTES_MAX;

/** The kinds of chunk. Their codes on the wire are 1, 2 and 3. */
const KINDS = ['header', 'records', 'trailer'] as const;
type ChunkKind = (typeof KINDS)[number];

export interface Chunk {
  readonly kind: ChunkKind;
  readonly sequence: number;
  readonly payload: Buffer;
}

export interface SnapshotRecord {
  readonly subkey: Buffer;
  readonly record: Buffer;
}

export function frameChunk(kind: ChunkKind, sequence: number, payload: Uint8Array): Buffer {
  const chunk = Buffer.allocUnsafe(FRAME_BYTES + payload.length);
  chunk.writeUInt32BE(MAGIC, 0);
  chunk.writeUInt8(KINDS.indexOf(kind) + 1, 4);
  chunk.writeUInt32BE(sequence, 5);
  chunk.writeUInt32BE(payload.length, 9);
  chunk.set(payload, FRAME_BYTES);
  chunk.writeUInt32BE(checksum(chunk), CRC_OFFSET);
  return chunk;
}

export function openChunk(chunk: Buffer): Chunk {
  if (chunk.length > CHUNK_BYTES_MAX) {
    throw new SnapshotError('TOO_LARGE', `a chunk of ${chunk.length} bytes, the limit is ${CHUNK_BYTES_MAX}`);
  }
  if (chunk.length < FRAME_BYTES || chunk.readUInt32BE(0) !== MAGIC) {
    throw new SnapshotError('MALFORMED', `a message of ${chunk.length} bytes is not a snapshot chunk`);
  }
  const payloadBytes = chunk.readUInt32BE(9);
  if (payloadBytes !== chunk.length - FRAME_BYTES) {
    const text = `a chunk declares ${payloadBytes} payload bytes but has ${chunk.length - FRAME_BYTES}`;
    throw new SnapshotError('SIZE_MISMATCH', text);
  }
  const sequence = chunk.readUInt32BE(5);
  if (chunk.readUInt32BE(CRC_OFFSET) !== checksum(chunk)) {
    throw new SnapshotError('BAD_CHECKSUM', `chunk ${sequence} is corrupt: its checksum does not match`);
  }
  const code = chunk.readUInt8(4);
  const kind = KINDS[code - 1];
  if (kind === undefined) throw new SnapshotError('UNKNOWN_FORMAT', `unknown chunk kind ${code}`);
  return { kind, sequence, payload: chunk.subarray(FRAME_BYTES) };
}

export function frameRecords(records: readonly SnapshotRecord[]): Buffer {
  const parts: Buffer[] = [];
  for (const { subkey, record } of records) {
    const head = Buffer.allocUnsafe(RECORD_HEAD_BYTES);
    head.writeUInt16BE(subkey.length, 0);
    head.writeUInt32BE(record.length, 2);
    parts.push(head, subkey, record);
  }
  return Buffer.concat(parts);
}

/** Parses the payload of a record chunk. The records share memory with `payload`. */
export function openRecords(payload: Buffer): readonly SnapshotRecord[] {
  const records: SnapshotRecord[] = [];
  let offset = 0;
  while (offset < payload.length) {
    if (payload.length - offset < RECORD_HEAD_BYTES)
      throw new SnapshotError('MALFORMED', 'a record header is truncated');
    const subkeyBytes = payload.readUInt16BE(offset);
    const recordBytes = payload.readUInt32BE(offset + 2);
    const start = offset + RECORD_HEAD_BYTES;
    const left = payload.length - start;
    if (recordBytes > RECORD_BYTES_MAX || subkeyBytes + recordBytes > left) {
      const text = `a record declares ${subkeyBytes} key and ${recordBytes} value bytes, and ${left} bytes remain`;
      throw new SnapshotError('SIZE_MISMATCH', text);
    }
    const end = start + subkeyBytes + recordBytes;
    records.push({
      subkey: payload.subarray(start, start + subkeyBytes),
      record: payload.subarray(start + subkeyBytes, end),
    });
    offset = end;
  }
  return records;
}

function checksum(chunk: Buffer): number {
  return crc32(chunk.subarray(FRAME_BYTES), crc32(chunk.subarray(0, CRC_OFFSET)));
}
