/**
 * A protobuf encoder for the few messages on every request's path. Generated code allocates a bigint per number, a
 * Buffer per byte string and an ArrayBuffer per message. Here, many results share one buffer, which stays allocated
 * while any of them is alive. Long-lived results should therefore use a separate writer.
 */
import { InvariantError, assert } from '../../common/assert.ts';
import type { ByteString } from './bytes.ts';

const SHARED_BYTES = 64 * 1024;
/** A message that may exceed this size gets its own buffer, so that little of the shared buffer is wasted. */
const SHARED_PIECE_BYTES_MAX = 4 * 1024;

/** After `beginPieces`, byte arrays of at least this size are referenced instead of copied. */
const ZERO_COPY_BYTES_MIN = 64 * 1024;

/** Scratch space that splits a 64-bit number into bytes or 32-bit halves, because bigint arithmetic is slow. */
const eight = new DataView(new ArrayBuffer(8));

export class WireWriter {
  #shared = Buffer.alloc(0);
  /** Offset of the first free byte in the shared buffer. */
  #sharedStart = 0;
  /** The buffer being written: the shared buffer or a dedicated one. */
  #bytes = this.#shared;
  #start = 0;
  #position = 0;
  #limit = 0;
  /** The output buffers completed since `beginPieces`, which `takePieces` returns. Undefined after `begin`. */
  #pieces: Buffer[] | undefined;

  /** Starts a message of at most `bytesMax` bytes. Discards anything written but not yet taken. */
  begin(bytesMax: number): void {
    this.#pieces = undefined;
    if (bytesMax > SHARED_PIECE_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafeSlow(bytesMax);
      this.#start = 0;
    } else {
      if (this.#shared.length - this.#sharedStart < bytesMax) {
        this.#shared = Buffer.allocUnsafeSlow(SHARED_BYTES);
        this.#sharedStart = 0;
      }
      this.#bytes = this.#shared;
      this.#start = this.#sharedStart;
    }
    this.#position = this.#start;
    this.#limit = this.#start + bytesMax;
  }

  /** Like `begin`, for use with `takePieces`. `large` lists the byte arrays that may be too large to copy. */
  beginPieces(bytesMax: number, large: readonly Uint8Array[]): void {
    this.begin(large.reduce((left, { length }) => (length < ZERO_COPY_BYTES_MIN ? left : left - length), bytesMax));
    this.#pieces = [];
  }

  /** Returns everything written since `beginPieces`, as a sequence of buffers. */
  takePieces(): readonly Buffer[] {
    const pieces = this.#pieces ?? [];
    this.#pieces = undefined;
    pieces.push(this.take());
    return pieces;
  }

  /** Returns the bytes written since `begin` or the last `take`. The writer never overwrites them. */
  take(): Buffer {
    assert(this.#position <= this.#limit, 'the message exceeds its reserved size');
    const piece = this.#bytes.subarray(this.#start, this.#position);
    this.#start = this.#position;
    if (this.#bytes === this.#shared) this.#sharedStart = this.#position;
    return piece;
  }

  byte(value: number): void {
    this.#bytes[this.#position] = value;
    this.#position += 1;
  }

  /** Writes a non-negative safe integer as a varint. */
  varint(value: number): void {
    if (!Number.isSafeInteger(value) || value < 0)
      throw new InvariantError('varint is not a non-negative safe integer', { value });
    const bytes = this.#bytes;
    let position = this.#position;
    let rest = value;
    for (; rest >= 0x8000_0000; rest = Math.floor(rest / 0x80)) {
      bytes[position] = (rest & 0x7f) | 0x80;
      position += 1;
    }
    for (; rest >= 0x80; rest >>>= 7) {
      bytes[position] = (rest & 0x7f) | 0x80;
      position += 1;
    }
    bytes[position] = rest;
    this.#position = position + 1;
  }

  /** Writes a signed 64-bit varint (two's complement). */
  varint64(value: bigint): void {
    eight.setBigInt64(0, value);
    let high = eight.getUint32(0);
    let low = eight.getUint32(4);
    for (; high > 0; high >>>= 7) {
      this.byte((low & 0x7f) | 0x80);
      low = ((low >>> 7) | (high << 25)) >>> 0;
    }
    for (; low >= 0x80; low >>>= 7) this.byte((low & 0x7f) | 0x80);
    this.byte(low);
  }

  fixed64(value: bigint): void {
    // Avoids Buffer.writeBigUInt64LE, which allocates intermediate bigints.
    eight.setBigUint64(0, value, true);
    for (let at = 0; at < 8; at += 1) this.byte(eight.getUint8(at));
  }

  uint32BE(value: number): void {
    writeUint32(this.#bytes, this.#position, value);
    this.#position += 4;
  }

  /** Writes a non-negative safe integer as 8 big-endian bytes. */
  uint64BE(value: number): void {
    this.uint32BE(Math.floor(value / 0x1_0000_0000));
    this.uint32BE(value >>> 0);
  }

  /** Writes `bytes` without a length prefix. */
  raw(bytes: Uint8Array): void {
    if (this.#pieces !== undefined && bytes.length >= ZERO_COPY_BYTES_MIN) {
      this.#pieces.push(this.take(), Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength));
      return;
    }
    this.#bytes.set(bytes, this.#position);
    this.#position += bytes.length;
  }

  // The methods below write whole fields. A tag is one byte: the field number times 8, plus the wire type.

  varintField(tag: number, value: number): void {
    this.byte(tag);
    this.varint(value);
  }

  bytesField(tag: number, bytes: Uint8Array): void {
    this.varintField(tag, bytes.length);
    this.raw(bytes);
  }

  byteStringField(tag: number, text: ByteString): void {
    this.varintField(tag, text.length);
    this.#position += this.#bytes.write(text, this.#position, 'latin1');
  }
}

/** Writes a big-endian uint32. Faster than Buffer.writeUInt32BE, which spends most of its time checking arguments. */
export function writeUint32(target: Uint8Array, at: number, value: number): void {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
}

/** Returns the encoded size of a varint in bytes. */
export function varintSize(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  if (value < 0x1000_0000) return 4;
  let size = 5;
  for (let rest = value / 0x8_0000_0000; rest >= 1; rest /= 0x80) size += 1;
  return size;
}

/** Returns the encoded size of a varint field with its tag, or 0 for the value 0, which protobuf omits. */
export function varintFieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

/** Returns the encoded size of a bytes field with its tag and length, or 0 if it is empty, which protobuf omits. */
export function bytesFieldSize(length: number): number {
  return length === 0 ? 0 : 1 + varintSize(length) + length;
}
