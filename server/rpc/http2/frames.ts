/** HTTP/2 framing: RFC 9113, section 4. */
import { constants } from 'node:http2';
import { writeUint32 } from '../../lib/wire-writer.ts';
import { ConnectionError, protocolError } from './connection-error.ts';

/** The bytes with which a client opens a connection. */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
export const FRAME_HEAD_BYTES = 9;
const NOTHING = Buffer.alloc(0);
/** Maximum frame payload: the protocol's default, which Quorate neither raises nor exceeds. */
export const FRAME_BYTES_MAX = 16_384;

/** Largest flow-control window. */
export const WINDOW_MAX = 2 ** 31 - 1;
/**
 * From this stream ID on, a server sends GOAWAY, so that the client opens a new connection. IDs end at 2^31 - 1, after
 * which grpc-js fails every call but stays connected. The remaining IDs are for calls that start before GOAWAY arrives.
 */
export const GOAWAY_STREAM_ID = 2 ** 31 - 1 - 2 ** 20;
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

/** An HTTP/2 frame. A received `payload` is a view of the read buffer, so copy it to keep it. */
export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

export function frameSizeError({ type, payload }: Frame): ConnectionError {
  const message = `invalid length ${payload.length} for a frame of type ${type}`;
  return new ConnectionError(constants.NGHTTP2_FRAME_SIZE_ERROR, message);
}

/** Writes a frame header at `at`, and returns the offset at which the payload starts. */
export function writeFrameHead(target: Buffer, at: number, frame: Omit<Frame, 'payload'>, length: number): number {
  target[at] = length >> 16;
  target[at + 1] = length >> 8;
  target[at + 2] = length;
  target[at + 3] = frame.type;
  target[at + 4] = frame.flags;
  writeUint32(target, at + 5, frame.stream);
  return at + FRAME_HEAD_BYTES;
}

/** Splits incoming chunks of bytes into HTTP/2 frames. */
export class FrameSplitter {
  #rest: Buffer | undefined;

  /**
   * Calls `take` for each complete frame until it returns false. The remaining bytes are processed by the next call,
   * whose chunk may be empty. Throws ConnectionError for an oversized frame.
   */
  add(chunk: Buffer, take: (frame: Frame) => boolean): void {
    let coming = chunk;
    while (this.#rest !== undefined) {
      const rest = this.#rest;
      const missing = bytesOfFrame(rest) - rest.length;
      if (missing > 0) {
        if (coming.length === 0) return;
        // Copy only the bytes that complete the partial frame, not the whole chunk.
        this.#rest = Buffer.concat([rest, coming.subarray(0, missing)]);
        coming = coming.subarray(missing);
      } else if (!this.#split(rest, take)) {
        if (coming.length > 0) this.#rest = Buffer.concat([this.#rest ?? NOTHING, coming]);
        return;
      }
    }
    this.#split(coming, take);
  }

  /** Passes the complete frames to `take` and stores the remaining bytes. Returns false if `take` did. */
  #split(bytes: Buffer, take: (frame: Frame) => boolean): boolean {
    let at = 0;
    let isWanted = true;
    while (isWanted && bytes.length - at >= FRAME_HEAD_BYTES) {
      const end = at + bytesOfFrame(bytes, at);
      if (end > bytes.length) break;
      const frame = {
        type: bytes.readUInt8(at + 3),
        flags: bytes.readUInt8(at + 4),
        // The top bit is reserved.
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

/** Returns the total size of the frame at `at`, or the header size if the header is still incomplete. */
function bytesOfFrame(bytes: Buffer, at = 0): number {
  if (bytes.length - at < FRAME_HEAD_BYTES) return FRAME_HEAD_BYTES;
  const length = bytes.readUIntBE(at, 3);
  if (length <= FRAME_BYTES_MAX) return FRAME_HEAD_BYTES + length;
  const text = `frame of ${length} bytes exceeds the limit of ${FRAME_BYTES_MAX}`;
  throw new ConnectionError(constants.NGHTTP2_FRAME_SIZE_ERROR, text);
}

/** Returns the payload of a DATA or HEADERS frame without padding and priority fields. Throws ConnectionError if those are invalid. */
export function unpadPayload(frame: Frame): Buffer {
  const { type, flags, payload } = frame;
  const padLengthBytes = (flags & flag.padded) === 0 ? 0 : 1;
  const hasPriority = type === frameType.headers && (flags & flag.priority) !== 0;
  const begin = padLengthBytes + (hasPriority ? PRIORITY_BYTES : 0);
  if (begin === 0) return payload;
  if (begin > payload.length) throw frameSizeError(frame);
  if (hasPriority) checkDependency(frame, padLengthBytes);
  const end = payload.length - (padLengthBytes === 0 ? 0 : payload.readUInt8(0));
  if (begin > end) throw protocolError('padding exceeds the frame payload');
  return payload.subarray(begin, end);
}

/** Throws ConnectionError if the priority fields at `offset` make a stream depend on itself (RFC 7540, section 5.3.1). */
export function checkDependency({ stream, payload }: Frame, offset: number): void {
  if ((payload.readUInt32BE(offset) & 0x7fffffff) === stream) throw protocolError(`stream ${stream} depends on itself`);
}
