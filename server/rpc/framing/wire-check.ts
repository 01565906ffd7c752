/**
 * Validates the protobuf wire format. The generated decoders are lenient: they treat a stray end-group tag as the end
 * of a message, skip field number 0, and truncate lengths to 32 bits. Like etcd, Quorate rejects such a request
 * entirely. Otherwise its readable part would be executed.
 */
import type { MessageShape } from '../../lib/decoded-bytes.ts';

export type { MessageShape };

/** The shape of a message without nested messages. */
export const FLAT: MessageShape = {};

/**
 * Returns why `bytes` are not well-formed protobuf, or undefined if they are. Call it only after the message has been
 * decoded: this check is recursive and relies on the decoder to reject excessive nesting.
 */
export function wireFault(bytes: Uint8Array, shape: MessageShape): string | undefined {
  try {
    new WireWalk(bytes).message(bytes.length, shape);
    return undefined;
  } catch (error) {
    if (error instanceof WireFault) return error.message;
    throw error;
  }
}

class WireFault extends Error {}

const VARINT = 0;
const FIXED64 = 1;
const LENGTH_DELIMITED = 2;
const START_GROUP = 3;
const END_GROUP = 4;
const FIXED32 = 5;
/** A 64-bit varint has 7 bits per byte, so its tenth byte holds a single bit. */
const VARINT_BYTES_MAX = 10;
const FIELD_MAX = 2 ** 29 - 1;

class WireWalk {
  readonly #bytes: Uint8Array;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  message(end: number, shape: MessageShape): void {
    const openGroups: number[] = [];
    while (this.#position < end) {
      const tag = this.#varint(end);
      const field = Math.floor(tag / 8);
      if (field < 1 || field > FIELD_MAX) throw new WireFault(`illegal tag ${field}`);
      this.#value(tag % 8, field, end, openGroups, shape);
    }
    if (openGroups.length > 0) throw new WireFault('unexpected EOF');
  }

  #value(wireType: number, field: number, end: number, openGroups: number[], shape: MessageShape): void {
    switch (wireType) {
      case VARINT:
        this.#varint(end);
        return;
      case FIXED64:
        this.#skip(8, end);
        return;
      case LENGTH_DELIMITED:
        this.#delimited(end, openGroups.length === 0 ? shape[field] : undefined);
        return;
      case START_GROUP:
        openGroups.push(field);
        return;
      case END_GROUP:
        if (openGroups.pop() !== field) throw new WireFault(`unexpected end of group ${field}`);
        return;
      case FIXED32:
        this.#skip(4, end);
        return;
      default:
        throw new WireFault(`illegal wireType ${wireType}`);
    }
  }

  #delimited(end: number, inner: MessageShape | undefined): void {
    const length = this.#varint(end);
    const innerEnd = this.#position + length;
    if (innerEnd > end) throw new WireFault('unexpected EOF');
    if (inner === undefined) this.#position = innerEnd;
    else this.message(innerEnd, inner);
  }

  #skip(count: number, end: number): void {
    this.#position += count;
    if (this.#position > end) throw new WireFault('unexpected EOF');
  }

  /** Reads a varint. It is inexact above 2^53, which suffices to detect an out-of-range tag or length. */
  #varint(end: number): number {
    let value = 0;
    let scale = 1;
    for (let count = 1; count <= VARINT_BYTES_MAX; count += 1) {
      const byte = this.#bytes[this.#position];
      if (byte === undefined || this.#position >= end) throw new WireFault('unexpected EOF');
      this.#position += 1;
      value += (byte % 128) * scale;
      scale *= 128;
      if (byte < 128) {
        if (count === VARINT_BYTES_MAX && byte > 1) throw new WireFault('integer overflow');
        return value;
      }
    }
    throw new WireFault('integer overflow');
  }
}
