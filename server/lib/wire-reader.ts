/**
 * A protobuf decoder for fast paths, which expects fields in the order that WireWriter writes them. Any other input
 * puts it into a failed state: it reads nothing more, and the caller falls back to the generated decoder.
 */
import type { ByteString } from './bytes.ts';

const NOTHING = Buffer.alloc(0);
const eight = new DataView(new ArrayBuffer(8));

export class WireReader {
  readonly #bytes: Buffer;
  #position: number;
  #hasFailed = false;

  constructor(bytes: Uint8Array, start = 0) {
    this.#position = start;
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get position(): number {
    return this.#position;
  }

  /** True once a read has hit malformed, truncated or unexpected bytes. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Returns whether the reader is exactly at offset `end` and has not failed. */
  isAt(end: number): boolean {
    return this.#position === end && !this.#hasFailed;
  }

  /** Consumes the next byte and returns true if it is `tag`. The caller then reads the field's value. */
  has(tag: number): boolean {
    if (this.#bytes[this.#position] !== tag) return false;
    this.#position += 1;
    return true;
  }

  /** Consumes the tag of a required field. The reader fails if another byte comes next. */
  expect(tag: number): void {
    if (!this.has(tag)) this.#fail();
  }

  /** Reads a varint. The reader fails if the value is not a safe integer. */
  varint(): number {
    let value = 0;
    for (let scale = 1; scale <= Number.MAX_SAFE_INTEGER; scale *= 0x80) {
      const byte = this.#bytes[this.#position];
      if (byte === undefined) break;
      this.#position += 1;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return Number.isSafeInteger(value) ? value : this.#fail();
    }
    return this.#fail();
  }

  /** Reads a signed 64-bit varint (two's complement). */
  varint64(): bigint {
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.#bytes[this.#position];
      if (byte === undefined) break;
      this.#position += 1;
      // Only the lowest bit of the tenth byte fits into 64 bits.
      if (shift === 63 && byte > 1) break;
      const bits = byte & 0x7f;
      if (shift < 32) low |= bits << shift;
      if (shift > 28) high |= bits << (shift - 32);
      else if (shift === 28) high = bits >>> 4;
      if (byte < 0x80) return (BigInt(high) << 32n) | BigInt(low >>> 0);
    }
    return BigInt(this.#fail());
  }

  fixed64(): bigint {
    const start = this.#pass(8);
    if (this.#hasFailed) return 0n;
    // Avoids Buffer.readBigUInt64LE, which allocates intermediate bigints.
    for (let at = 0; at < 8; at += 1) eight.setUint8(at, this.#bytes[start + at] ?? 0);
    return eight.getBigUint64(0, true);
  }

  /** Reads the length prefix of a nested message and returns the offset at which that message ends. */
  end(): number {
    const length = this.varint();
    return this.#position + length;
  }

  /** Reads a length-prefixed field and returns a view of it, not a copy. */
  bytes(): Buffer {
    return this.next(this.varint());
  }

  /** Returns a view of the next `length` bytes. */
  next(length: number): Buffer {
    const start = this.#pass(length);
    return this.#hasFailed ? NOTHING : this.#bytes.subarray(start, start + length);
  }

  skip(length: number): void {
    this.#pass(length);
  }

  byteString(): ByteString {
    const length = this.varint();
    const start = this.#pass(length);
    return this.#hasFailed ? '' : this.#bytes.toString('latin1', start, start + length);
  }

  #pass(length: number): number {
    const start = this.#position;
    if (length > this.#bytes.length - start) this.#fail();
    else this.#position = start + length;
    return start;
  }

  #fail(): 0 {
    this.#hasFailed = true;
    this.#position = this.#bytes.length;
    return 0;
  }
}
