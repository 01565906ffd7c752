/**
 * What stands in a block of a table. Each key leaves out what it has in common with the key before it, and ends with the number and the
 * type of the operation that wrote it.
 */
import { WireReader } from '../../../lib/wire-reader.js';
import { malformedBlock } from './corruption.js';

export interface TableEntry {
  readonly key: Buffer;
  /** Undefined: it was deleted. */
  readonly value: Buffer | undefined;
  /** The number of the operation that wrote it: the newest counts. */
  readonly operation: number;
}

/** The type of the operation, and its number in seven bytes, of which the last is always 0. */
const OPERATION_BYTES = 8;
const NUMBER_BYTES = 6;
export const PUT = 1;
/** The block ends with the places at which a key stands as a whole, and with their count. */
const PLACE_BYTES = 4;
/** Of keys together: one piece of memory for each key would cost more than the reading. */
const MEMORY_BYTES = 64 * 1024;

/** Returns the offset at which the entries of a data or index block end and its restart points begin. */
export function entriesEnd(block: Buffer): number {
  if (block.length < PLACE_BYTES) throw malformedBlock(`it has only ${block.length} bytes`);
  const places = block.readUInt32LE(block.length - PLACE_BYTES);
  const end = block.length - PLACE_BYTES * (places + 1);
  if (end < 0) throw malformedBlock(`${block.length} bytes cannot hold ${places} restart points`);
  return end;
}

export class EntryReader {
  #memory = Buffer.alloc(0);
  /** Where the last key stands in there, its operation included, and where it ends. */
  #keyStart = 0;
  #keyEnd = 0;

  /**
   * Appends to `entries`, without those that a newer one of the same key stands in front of. The values are views into `block`, which is
   * intact. Blocks are read in their order.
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

  /** The next key begins as the last one, and goes on with bytes of `block`. Whether it is another one. */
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
