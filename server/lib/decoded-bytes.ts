/** Estimates the heap that a protobuf message takes once decoded, which can be a hundred times its encoded size. */

/** Maps the number of each field that holds a nested message to the shape of that message. */
export interface MessageShape {
  readonly [field: number]: MessageShape;
}

/** A decoded message with its empty Buffers, and the command and the result that are derived from it. */
const MESSAGE_BYTES = 500;
/** The Buffer or the string header of a length-delimited field. */
const FIELD_BYTES = 120;
/** The bytes of a field become a string in the command, and again when its log entry is applied. */
const COPIES = 2;
/** Deeper messages count as if they held only empty messages. No valid request is nested so deeply. */
const DEPTH_MAX = 64;
/** The depth of a key in a transaction's range, and in the response of Range. */
const RESPONSE_DEPTH_MAX = 3;
const RANGE_DEPTH_MAX = 1;

const LENGTH_DELIMITED = 2;
/** The bytes that follow a tag of each wire type, apart from varints. Other wire types are invalid. */
const FIXED_BYTES: readonly number[] = [0, 8, 0, 0, 0, 4];

/** Returns the heap that a request needs. `shape` lists its nested messages. Never throws. */
export function decodedBytes(request: Uint8Array, shape: MessageShape): number {
  return request.length * COPIES + new Walk(request).overhead(request.length, shape, 0);
}

/**
 * Returns the heap of a decoded response, whose bytes stay outside the heap. Every field that can be read as a message
 * counts as one, down to the depth of the keys in the response of the method `path`. Never throws.
 */
export function overheadBytes(path: string, response: Uint8Array): number {
  const depth = path.endsWith('/Range') ? RESPONSE_DEPTH_MAX - RANGE_DEPTH_MAX : 0;
  return new Walk(response).overhead(response.length, undefined, depth);
}

class Walk {
  readonly #bytes: Uint8Array;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Returns the overhead of the fields up to `end`. It stops at a malformed field, as the decoder does. */
  overhead(end: number, shape: MessageShape | undefined, depth: number): number {
    if (shape === undefined && depth > RESPONSE_DEPTH_MAX) return 0;
    if (depth > DEPTH_MAX) return Math.ceil((end - this.#position) / 2) * MESSAGE_BYTES;
    let sum = 0;
    while (this.#position < end) {
      const tag = this.#varint(end);
      const wireType = tag & 7;
      const fixedBytes = FIXED_BYTES[wireType];
      if (fixedBytes === undefined) break;
      this.#position += fixedBytes;
      if (wireType === 0) this.#varint(end);
      if (wireType !== LENGTH_DELIMITED) continue;
      const fieldEnd = this.#varint(end) + this.#position;
      if (fieldEnd > end) break;
      const inner = shape?.[tag >>> 3];
      if (shape !== undefined && inner === undefined) sum += FIELD_BYTES;
      else sum += (shape === undefined ? 2 * FIELD_BYTES : MESSAGE_BYTES) + this.overhead(fieldEnd, inner, depth + 1);
      this.#position = fieldEnd;
    }
    return sum;
  }

  /** Reads a varint, and returns its lowest 32 bits like the decoder. */
  #varint(end: number): number {
    let value = 0;
    for (let shift = 0; this.#position < end; shift += 7) {
      const byte = this.#bytes[this.#position] ?? 0;
      this.#position += 1;
      if (shift < 32) value |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    return value >>> 0;
  }
}
