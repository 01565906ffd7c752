/**
 * The layout of a segment file. All integers are big-endian.
 *
 *   header   magic (8) | log ID (8) | segment number (8) | file size (4) | CRC of these fields (4)
 *   frames   payload size (4) | CRC of the payload and padding (4) | CRC of these fields (4) | payload | padding
 *   zeros    up to the file size
 *
 * The last CRC of a frame's header also covers the segment's header and the frame's offset. A frame is therefore valid
 * only in its own place, and a stored value cannot imitate one without the random log ID.
 */
import { crc32 } from 'node:zlib';
import { CRC32, crcOver } from '../../lib/crc.ts';
import { StorageCorruptionError } from '../storage-errors.ts';

const MAGIC = Buffer.from('QUORLOG1');
export const SEGMENT_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 12;
/** Frames start at multiples of this size, so that a frame's header never spans two sectors. */
const FRAME_ALIGNMENT = 16;
/** The smallest unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;
const SEGMENT_NAME = /^(\d{16})\.seg$/;

export interface SegmentHeader {
  /** A random number that all files of one log share. */
  readonly logId: bigint;
  readonly number: number;
  readonly bytes: number;
}

export interface ScannedSegment extends SegmentHeader {
  readonly payloads: readonly Buffer[];
  /** The offset of the last valid frame, or `end` if there is none. */
  readonly lastFrameAt: number;
  /** The offset after the last valid frame. */
  readonly end: number;
  /** Whether the remains of an interrupted write follow the last valid frame. */
  readonly isTorn: boolean;
}

export function segmentName(number: number): string {
  return `${String(number).padStart(16, '0')}.seg`;
}

/** Returns undefined for the name of another file. */
export function segmentNumber(name: string): number | undefined {
  const digits = SEGMENT_NAME.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Returns the content of a segment without frames. */
export function emptySegment(header: SegmentHeader): Buffer {
  const content = Buffer.alloc(header.bytes);
  encodeHeader(header).copy(content);
  return content;
}

/** Returns the CRC of the part of a segment that precedes its frames. */
export function crcOfHeader(header: SegmentHeader): number {
  return crc32(encodeHeader(header));
}

/** Returns the value with which the checksums of a segment's frames begin. */
export function saltOf(header: SegmentHeader): number {
  return encodeHeader(header).readInt32BE(SEGMENT_HEADER_BYTES - 4);
}

export function frameBytes(payloadBytes: number): number {
  return Math.ceil((FRAME_HEADER_BYTES + payloadBytes) / FRAME_ALIGNMENT) * FRAME_ALIGNMENT;
}

/** Writes the checksums into a frame that has its size and payload, for the place `offset` of a segment. */
export function sealFrame(frame: Buffer, salt: number, offset: number): Buffer {
  frame.writeUInt32BE(crc32(frame.subarray(FRAME_HEADER_BYTES)), 4);
  frame.writeInt32BE(crcOver(CRC32, salt ^ offset, frame, 0, 8), 8);
  return frame;
}

/** Verifies a segment and splits it into frames. Throws StorageCorruptionError for damage that a crash cannot cause. */
export function scanSegment(path: string, content: Buffer): ScannedSegment {
  const header = decodeHeader(path, content);
  const salt = saltOf(header);
  const payloads: Buffer[] = [];
  let lastFrameAt = SEGMENT_HEADER_BYTES;
  let end = SEGMENT_HEADER_BYTES;
  for (;;) {
    const size = payloadSizeAt(content, salt, end);
    if (size === undefined) break;
    const padded = content.subarray(end + FRAME_HEADER_BYTES, end + frameBytes(size));
    if (crc32(padded) !== content.readUInt32BE(end + 4)) break;
    payloads.push(padded.subarray(0, size));
    lastFrameAt = end;
    end += frameBytes(size);
  }
  const isTorn = !isZero(content, end, content.length);
  if (isTorn && !isTornFrame(content, salt, end))
    throw new StorageCorruptionError(`${path} is corrupt: the record at byte ${end} does not match its checksum`);
  return { ...header, payloads, lastFrameAt, end, isTorn };
}

/**
 * Returns whether the bytes from `start` on can be the remains of an interrupted write. Such a write leaves at least one
 * sector's part of its frame zero. No frame follows it, because a write starts only when the previous one is durable.
 */
function isTornFrame(content: Buffer, salt: number, start: number): boolean {
  const size = payloadSizeAt(content, salt, start);
  if (size !== undefined) {
    const end = start + frameBytes(size);
    return isZero(content, end, content.length) && hasZeroSector(content, start, end);
  }
  for (let offset = start; offset < content.length; offset += FRAME_ALIGNMENT)
    if (payloadSizeAt(content, salt, offset) !== undefined) return false;
  return isZero(content, start, sectorEnd(start));
}

/** Returns whether the part of any sector that lies between `start` and `end` is all zeros. */
function hasZeroSector(content: Buffer, start: number, end: number): boolean {
  for (let offset = start; offset < end; offset = sectorEnd(offset))
    if (isZero(content, offset, Math.min(sectorEnd(offset), end))) return true;
  return false;
}

function isZero(content: Buffer, start: number, end: number): boolean {
  const part = content.subarray(start, end);
  return part.equals(Buffer.alloc(part.length));
}

function sectorEnd(offset: number): number {
  return offset - (offset % SECTOR_BYTES) + SECTOR_BYTES;
}

/** Returns the payload size in the frame header at `offset`, or undefined if no valid header is there. */
function payloadSizeAt(content: Buffer, salt: number, offset: number): number | undefined {
  if (offset + FRAME_HEADER_BYTES > content.length) return undefined;
  const size = content.readUInt32BE(offset);
  if (size === 0 || offset + frameBytes(size) > content.length) return undefined;
  return (crcOver(CRC32, salt ^ offset, content, offset, offset + 8) | 0) === content.readInt32BE(offset + 8)
    ? size
    : undefined;
}

function encodeHeader({ logId, number, bytes }: SegmentHeader): Buffer {
  const header = Buffer.alloc(SEGMENT_HEADER_BYTES);
  MAGIC.copy(header);
  header.writeBigUInt64BE(logId, 8);
  header.writeBigUInt64BE(BigInt(number), 16);
  header.writeUInt32BE(bytes, 24);
  header.writeUInt32BE(crc32(header.subarray(0, 28)), 28);
  return header;
}

function decodeHeader(path: string, content: Buffer): SegmentHeader {
  if (content.length < SEGMENT_HEADER_BYTES)
    throw new StorageCorruptionError(`${path} is corrupt: it has only ${content.length} bytes`);
  const number = Math.min(Number(content.readBigUInt64BE(16)), Number.MAX_SAFE_INTEGER);
  const header = { logId: content.readBigUInt64BE(8), number, bytes: content.readUInt32BE(24) };
  if (!encodeHeader(header).equals(content.subarray(0, SEGMENT_HEADER_BYTES)))
    throw new StorageCorruptionError(`${path} is corrupt: its header does not match its checksum`);
  if (content.length !== header.bytes)
    throw new StorageCorruptionError(`${path} is corrupt: it has ${content.length} bytes instead of ${header.bytes}`);
  return header;
}
