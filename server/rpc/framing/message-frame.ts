/** How gRPC frames a message on the wire: a byte that says whether it is compressed, its length in four, and the message. */

import { writeUint32 } from '../../lib/wire-writer.js';

export const FRAME_HEADER_BYTES = 5;
export const NOT_COMPRESSED = 0;

/** Up to here a message is copied to stand behind its header in one piece. */
const JOINED_BYTES_MAX = 64 * 1024;

/** Returns where in `target` the message itself is to stand. */
export function writeFrameHeader(target: Buffer, at: number, length: number): number {
  target[at] = NOT_COMPRESSED;
  writeUint32(target, at + 1, length);
  return at + FRAME_HEADER_BYTES;
}

export function bytesOf(pieces: readonly Buffer[]): number {
  let bytes = 0;
  for (const { length } of pieces) bytes += length;
  return bytes;
}

/** Copies the pieces into `target`, from `start` on. */
export function fill(target: Buffer, start: number, pieces: readonly Buffer[]): void {
  let at = start;
  for (const piece of pieces) {
    target.set(piece, at);
    at += piece.length;
  }
}

/** `message`: one, in pieces. False: `stream` wants no more before it has drained. */
export function writeFramed(stream: { write(bytes: Buffer): boolean }, ...message: readonly Buffer[]): boolean {
  const length = bytesOf(message);
  const isJoined = length <= JOINED_BYTES_MAX;
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + (isJoined ? length : 0));
  const start = writeFrameHeader(frame, 0, length);
  if (isJoined) fill(frame, start, message);
  let wantsMore = stream.write(frame);
  if (!isJoined) for (const piece of message) wantsMore = stream.write(piece) && wantsMore;
  return wantsMore;
}
