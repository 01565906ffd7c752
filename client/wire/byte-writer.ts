/**
 * A hand-written protobuf encoder for frequent requests. It writes many messages into one shared buffer (a slab), which
 * avoids an allocation and a copy per request.
 */
import type { Bytes } from './bytes.ts';

const SLAB_BYTES = 64 * 1024;
const VARINT_BYTES_MAX = 10;
const TWO_32 = 2 ** 32;

export const VARINT = 0;
export const FIXED64 = 1;
export const DELIMITED = 2;

export class ByteWriter {
  #slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
  /** The offset of the current message in the `#slab` buffer. The bytes before it belong to finished messages. */
  #start = 0;
  #at = 0;

  /** Ends the current message and returns a view of its bytes, which the writer never modifies again. */
  finish(): Buffer {
    const message = this.#slab.subarray(this.#start, this.#at);
    this.#start = this.#at;
    return message;
  }

  /** Discards everything that was written since the last `finish`. */
  discard(): void {
    this.#at = this.#start;
  }

  /** Writes an integer field in the range 0 to 2^53 - 1. Omits the field for 0, the protobuf default. */
  number(field: number, value: number): void {
    if (value !== 0) this.presentNumber(field, value);
  }

  /** Like `number` for an optional field, which is written even if it is 0. */
  presentNumber(field: number, value: number): void {
    this.#reserve(2 * VARINT_BYTES_MAX);
    this.#varint(field * 8 + VARINT);
    this.#varint(value);
  }

  /** Writes a signed or unsigned 64-bit integer field. Omits the field for 0. */
  bigint(field: number, value: bigint): void {
    if (value === 0n) return;
    this.#reserve(2 * VARINT_BYTES_MAX);
    this.#varint(field * 8 + VARINT);
    const bits = BigInt.asUintN(64, value);
    if (bits <= BigInt(Number.MAX_SAFE_INTEGER)) this.#varint(Number(bits));
    else this.#varint64(bits);
  }

  boolean(field: number, value: boolean): void {
    if (value) this.number(field, 1);
  }

  /** Writes `prefix` and `value` as one bytes field, or omits the field if it is empty. In a oneof, use `delimited`. */
  bytes(field: number, prefix: Buffer | undefined, value: Bytes): void {
    if ((prefix?.length ?? 0) + value.length > 0) this.delimited(field, prefix, value);
  }

  /** Writes `prefix` and `value` as one bytes field, even if it is empty. */
  delimited(field: number, prefix: Buffer | undefined, value: Bytes): void {
    const prefixLength = prefix === undefined ? 0 : prefix.length;
    const length = typeof value === 'string' ? Buffer.byteLength(value) : value.length;
    this.#reserve(2 * VARINT_BYTES_MAX + prefixLength + length);
    this.#varint(field * 8 + DELIMITED);
    this.#varint(prefixLength + length);
    if (prefix !== undefined) {
      this.#slab.set(prefix, this.#at);
      this.#at += prefixLength;
    }
    if (typeof value === 'string') this.#slab.write(value, this.#at, length);
    else this.#slab.set(value, this.#at);
    this.#at += length;
  }

  /** Starts a nested message. Pass the result to `end` after writing the message's fields. */
  begin(field: number): number {
    this.#reserve(2 * VARINT_BYTES_MAX);
    this.#varint(field * 8 + DELIMITED);
    // Reserve one byte for the length, which is usually enough. Otherwise `end` shifts the content.
    this.#at += 1;
    return this.#at - this.#start;
  }

  end(begun: number): void {
    const length = this.#at - this.#start - begun;
    const extra = varintLength(length) - 1;
    if (extra > 0) {
      this.#reserve(extra);
      const from = this.#start + begun;
      this.#slab.copyWithin(from + extra, from, this.#at);
      this.#at += extra;
    }
    const end = this.#at;
    this.#at = this.#start + begun - 1;
    this.#varint(length);
    this.#at = end;
  }

  #varint(value: number): void {
    const slab = this.#slab;
    let rest = value;
    while (rest >= TWO_32) {
      slab[this.#at] = (rest % 128) | 128;
      this.#at += 1;
      rest = Math.floor(rest / 128);
    }
    let low = rest >>> 0;
    while (low > 127) {
      slab[this.#at] = (low & 127) | 128;
      this.#at += 1;
      low >>>= 7;
    }
    slab[this.#at] = low;
    this.#at += 1;
  }

  #varint64(bits: bigint): void {
    // Each operation on a bigint allocates, so the low four bytes and the rest are written as numbers.
    const low = Number(BigInt.asUintN(28, bits));
    for (let shift = 0; shift < 28; shift += 7) {
      this.#slab[this.#at] = ((low >>> shift) & 127) | 128;
      this.#at += 1;
    }
    this.#varint(Number(bits >> 28n));
  }

  /** Ensures room for `count` more bytes. If the slab is full, copies the unfinished message to a new slab. */
  #reserve(count: number): void {
    if (this.#at + count <= this.#slab.length) return;
    const written = this.#at - this.#start;
    const slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * (written + count)));
    this.#slab.copy(slab, 0, this.#start, this.#at);
    this.#slab = slab;
    this.#start = 0;
    this.#at = written;
  }
}

/** Returns the number of bytes in the varint encoding of `value`. */
export function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) length += 1;
  return length;
}
