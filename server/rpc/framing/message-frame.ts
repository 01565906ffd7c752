/** The gRPC message header: a compression flag (1 byte) and the message length (4 bytes, big-endian). */

import { writeUint32 } from '../../lib/wire-writer.ts';

export const FRAME_HEADER_BYTES = 5;
export const NOT_COMPRESSED = 0;

/** A message up to this size is copied into one buffer with its header. A larger one is written without copying. */
const JOINED_BYTES_MAX = 64 * 1024;

/** Writes a gRPC message header at `at`, and returns the offset at which the message starts. */
export function writeFrameHeader(target: Buffer, at: number, length: number): number {
  target[at] = NOT_COMPRESSED;
  writeUint32(target, at + 1, length);
  return at + FRAME_HEADER_BYTES;
}

/** Returns the error text for an oversized client message. All transports use it, and it matches that of grpc-js. */
export function tooLargeText(bytes: number, bytesMax: number): string {
  return `Received message larger than max (${bytes} vs ${bytesMax})`;
}

export function totalLength(pieces: readonly Buffer[]): number {
  let bytes = 0;
  for (const { length } of pieces) bytes += length;
  return bytes;
}

/** Copies `pieces` into `target`, starting at offset `start`. */
export function fill(target: Buffer, start: number, pieces: readonly Buffer[]): void {
  let at = start;
  for (const piece of pieces) {
    target.set(piece, at);
    at += piece.length;
  }
}

/** Writes one gRPC message, given in pieces. Returns false if `stream` signals backpressure. */
export function writeFramed(stream: { write(bytes: Buffer): boolean }, ...message: readonly Buffer[]): boolean {
  const length = totalLength(message);
  const isJoined = length <= JOINED_BYTES_MAX;
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + (isJoined ? length : 0));
  const start = writeFrameHeader(frame, 0, length);
  if (isJoined) fill(frame, start, message);
  let wantsMore = stream.write(frame);
  if (!isJoined) for (const piece of message) wantsMore = stream.write(piece) && wantsMore;
  return wantsMore;
}
