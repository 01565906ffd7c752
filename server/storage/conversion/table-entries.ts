/**
 * Parses the entries of a table's data block. Keys are prefix-compressed against the previous key, and end with the
 * type and the sequence number of the operation that wrote them.
 */
import { WireReader } from '../../lib/wire-reader.ts';
import { malformedBlock } from '../engine/files/corruption.ts';

export interface TableEntry {
  readonly key: Buffer;
  /** Undefined for a tombstone. */
  readonly value: Buffer | undefined;
  /** The sequence number of the write. Among entries with the same key, the highest one wins. */
  readonly operation: number;
}

/** An internal key ends with a type byte and a 7-byte sequence number, whose highest byte is always 0. */
const OPERATION_BYTES = 8;
const NUMBER_BYTES = 6;
export const PUT = 1;
/** A block ends with its restart points (offsets of uncompressed keys) and their count, each of this size. */
const RESTART_BYTES = 4;
/** Decoded keys share buffers of this size, because one allocation per key would cost more than decoding the key. */
const MEMORY_BYTES = 64 * 1024;

/** Returns the offset at which the entries of a data or index block end and its restart points begin. */
export function entriesEnd(block: Buffer): number {
  if (block.length < RESTART_BYTES) throw malformedBlock(`it has only ${block.length} bytes`);
  const restarts = block.readUInt32LE(block.length - RESTART_BYTES);
  const end = block.length - RESTART_BYTES * (restarts + 1);
  if (end < 0) throw malformedBlock(`${block.length} bytes cannot hold ${restarts} restart points`);
  return end;
}

export class EntryReader {
  #memory = Buffer.alloc(0);
  /** The start and end of the previous internal key in `#memory`. */
  #keyStart = 0;
  #keyEnd = 0;

  /**
   * Appends the entries of a table block with a verified checksum to `entries`, keeping only the newest version of each
   * key. The values share memory with `block`. Blocks must be read in order.
   */
  read(block: Buffer, entries: TableEntry[]): void {
    const end = entriesEnd(block);
    const reader = new WireReader(block);
    while (reader.position < end) {
      const common = reader.varint();
      const added = reader.varint();
      const valueBytes = reader.varint();
      if (common > this.#keyEnd - this.#keyStart || added > end - reader.position || common + added < OPERATION_BYTES) {
        throw malformedBlock(`a key has ${common} shared and ${added} new bytes`);
      }
      const isNew = this.#takeKey(common, block, reader.position, added);
      reader.skip(added);
      const value = reader.next(valueBytes);
      if (isNew) entries.push(this.#entryOf(value));
    }
  }

  #entryOf(value: Buffer): TableEntry {
    const operationAt = this.#keyEnd - OPERATION_BYTES;
    return {
      key: this.#memory.subarray(this.#keyStart, operationAt),
      value: this.#memory[operationAt] === PUT ? value : undefined,
      operation: this.#memory.readUIntLE(operationAt + 1, NUMBER_BYTES),
    };
  }

  /**
   * Decodes the next key: `common` bytes of the previous key, then `added` bytes from `block` at offset `at`. Returns
   * whether it differs from the previous key, ignoring the suffix that holds the type and sequence number.
   */
  #takeKey(common: number, block: Buffer, at: number, added: number): boolean {
    const before = this.#memory;
    const beforeAt = this.#keyStart;
    const beforeBytes = this.#keyEnd - beforeAt;
    const bytes = common + added;
    this.#keyStart = this.#keyEnd;
    if (this.#keyStart + bytes > before.length) {
      this.#memory = Buffer.allocUnsafeSlow(Math.max(MEMORY_BYTES, bytes));
      this.#keyStart = 0;
    }
    const memory = this.#memory;
    const start = this.#keyStart;
    const from = at - common;
    for (let place = 0; place < common; place += 1) memory[start + place] = before[beforeAt + place] ?? 0;
    for (let place = common; place < bytes; place += 1) memory[start + place] = block[from + place] ?? 0;
    this.#keyEnd = start + bytes;
    if (bytes !== beforeBytes) return true;
    for (let place = 0; place < bytes - OPERATION_BYTES; place += 1) {
      if (memory[start + place] !== before[beforeAt + place]) return true;
    }
    return false;
  }
}
