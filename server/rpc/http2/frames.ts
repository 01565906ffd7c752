/** How HTTP/2 cuts a connection into frames: RFC 9113, section 4. */
import { constants } from 'node:http2';
import { writeUint32 } from '../../lib/wire-writer.js';
import { ConnectionError, frameSizeError, protocolError } from './connection-error.js';

/** Whoever calls says it first. */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
export const FRAME_HEAD_BYTES = 9;
const NOTHING = Buffer.alloc(0);
/** Of what a frame carries. Neither end is asked to take more. */
export const FRAME_BYTES_MAX = 16_384;

/** Largest flow-control window. */
export const WINDOW_MAX = 2 ** 31 - 1;
/** Length of the priority fields in a PRIORITY or HEADERS frame. */
export const PRIORITY_BYTES = 5;

export const frameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  promise: 5,
  ping: 6,
  goAway: 7,
  window: 8,
  continuation: 9,
} as const;

export const flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

/** A part of what was read: whoever keeps `payload` copies it. */
export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

/** Returns where the payload begins. */
export function writeFrameHead(target: Buffer, at: number, frame: Omit<Frame, 'payload'>, length: number): number {
  target[at] = length >> 16;
  target[at + 1] = length >> 8;
  target[at + 2] = length;
  target[at + 3] = frame.type;
  target[at + 4] = frame.flags;
  writeUint32(target, at + 5, frame.stream);
  return at + FRAME_HEAD_BYTES;
}

/** Takes frames out of the chunks in which they come. */
export class FrameSplitter {
  #rest: Buffer | undefined;

  /**
   * `take` returns false when it wants no more for now: what is left comes before the next chunk, which may be empty. Throws ConnectionError
   * for a frame that is too large.
   */
  add(chunk: Buffer, take: (frame: Frame) => boolean): void {
    let coming = chunk;
    while (this.#rest !== undefined) {
      const rest = this.#rest;
      const missing = bytesOfFrame(rest) - rest.length;
      if (missing > 0) {
        if (coming.length === 0) return;
        // Only the frame that has begun is put together, not all that comes with its end.
        this.#rest = Buffer.concat([rest, coming.subarray(0, missing)]);
        coming = coming.subarray(missing);
      } else if (!this.#split(rest, take)) {
        if (coming.length > 0) this.#rest = Buffer.concat([this.#rest ?? NOTHING, coming]);
        return;
      }
    }
    this.#split(coming, take);
  }

  /** Keeps what is left as the rest. Whether `take` wants more. */
  #split(bytes: Buffer, take: (frame: Frame) => boolean): boolean {
    let at = 0;
    let isWanted = true;
    while (isWanted && bytes.length - at >= FRAME_HEAD_BYTES) {
      const end = at + bytesOfFrame(bytes, at);
      if (end > bytes.length) break;
      const frame = {
        type: bytes.readUInt8(at + 3),
        flags: bytes.readUInt8(at + 4),
        // The first bit means nothing.
        stream: bytes.readUInt32BE(at + 5) & 0x7fffffff,
        payload: bytes.subarray(at + FRAME_HEAD_BYTES, end),
      };
      at = end;
      isWanted = take(frame);
    }
    this.#rest = at === bytes.length ? undefined : bytes.subarray(at);
    return isWanted;
  }
}

/** Of its head alone, as long as that is not there. */
function bytesOfFrame(bytes: Buffer, at = 0): number {
  if (bytes.length - at < FRAME_HEAD_BYTES) return FRAME_HEAD_BYTES;
  const length = bytes.readUIntBE(at, 3);
  if (length <= FRAME_BYTES_MAX) return FRAME_HEAD_BYTES + length;
  const text = `a frame of ${length} bytes, at most ${FRAME_BYTES_MAX}`;
  throw new ConnectionError(constants.NGHTTP2_FRAME_SIZE_ERROR, text);
}

/** Returns the payload of a DATA or HEADERS frame without padding and priority fields. Throws ConnectionError if those are invalid. */
export function contentOf(frame: Frame): Buffer {
  const { type, flags, payload } = frame;
  const padLengthBytes = (flags & flag.padded) === 0 ? 0 : 1;
  const hasPriority = type === frameType.headers && (flags & flag.priority) !== 0;
  const begin = padLengthBytes + (hasPriority ? PRIORITY_BYTES : 0);
  if (begin === 0) return payload;
  if (begin > payload.length) throw frameSizeError(frame);
  if (hasPriority) checkDependency(frame, padLengthBytes);
  const end = payload.length - (padLengthBytes === 0 ? 0 : payload.readUInt8(0));
  if (begin > end) throw protocolError('a frame with more padding than bytes');
  return payload.subarray(begin, end);
}

/** Throws ConnectionError if the priority fields at `offset` make a stream depend on itself (RFC 7540, section 5.3.1). */
export function checkDependency({ stream, payload }: Frame, offset: number): void {
  if ((payload.readUInt32BE(offset) & 0x7fffffff) === stream) throw protocolError(`stream ${stream} depends on itself`);
}
