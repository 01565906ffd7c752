/**
 * Packs records into a few large buffers, which move between threads without a copy.
 *
 *   key size (2) | value size (4), or NO_VALUE | key | value
 */
import { engineLimits } from '../engine.ts';

const HEADER_BYTES = 6;
/** Marks a delete in a batch, and a key without a value in a read. */
const NO_VALUE = -1;
const CHUNK_BYTES_MIN = 4 * 1024;

/** Each chunk holds whole records, and starts its own ArrayBuffer. */
export type Packed = readonly Uint8Array<ArrayBuffer>[];

export class RecordPacker {
  #full: Uint8Array<ArrayBuffer>[] = [];
  #chunk = Buffer.allocUnsafeSlow(0);
  #end = 0;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  add(key: Uint8Array, value: Uint8Array | undefined): void {
    const bytes = HEADER_BYTES + key.length + (value?.length ?? 0);
    if (this.#end + bytes > this.#chunk.length) {
      this.#endChunk();
      const usualBytes = Math.min(Math.max(CHUNK_BYTES_MIN, 4 * this.#bytes), engineLimits.iterateBytesTarget);
      this.#chunk = Buffer.allocUnsafeSlow(Math.max(bytes, usualBytes));
    }
    const chunk = this.#chunk;
    const at = this.#end;
    chunk.writeUInt16LE(key.length, at);
    chunk.writeInt32LE(value?.length ?? NO_VALUE, at + 2);
    chunk.set(key, at + HEADER_BYTES);
    if (value !== undefined) chunk.set(value, at + HEADER_BYTES + key.length);
    this.#end += bytes;
    this.#bytes += bytes;
  }

  /** Returns the records, and starts again without any. */
  take(): Packed {
    this.#endChunk();
    const packed = this.#full;
    this.#full = [];
    this.#chunk = Buffer.allocUnsafeSlow(0);
    this.#bytes = 0;
    return packed;
  }

  #endChunk(): void {
    if (this.#end > 0) this.#full.push(this.#chunk.subarray(0, this.#end));
    this.#end = 0;
  }
}

/** The keys and values share memory with `packed`. */
export function forEachRecord(packed: Packed, visit: (key: Buffer, value: Buffer | undefined) => void): void {
  for (const { buffer, length } of packed) {
    const chunk = Buffer.from(buffer, 0, length);
    for (let at = 0; at < length;) {
      const keyBytes = chunk.readUInt16LE(at);
      const valueBytes = chunk.readInt32LE(at + 2);
      const valueAt = at + HEADER_BYTES + keyBytes;
      const key = Buffer.from(buffer, at + HEADER_BYTES, keyBytes);
      visit(key, valueBytes === NO_VALUE ? undefined : Buffer.from(buffer, valueAt, valueBytes));
      at = valueAt + Math.max(0, valueBytes);
    }
  }
}

export function buffersOf(packed: Packed): ArrayBuffer[] {
  return packed.map(({ buffer }) => buffer);
}
