/** Reads the entries of one table file in key order, several blocks at a time. */
import type { KeyRange } from '../engine.ts';
import type { BlockMemory } from './block-memory.ts';
import { corruptFile, readFailure } from './corruption.ts';
import { FileWindow } from './file-window.ts';
import type { Table } from './manifest.ts';
import { decompressBlock, type IndexEntry, readBlock, readIndex } from './table-block.ts';
import { EntryReader, type TableEntry } from './table-entries.ts';
import { readFooter } from './table-footer.ts';

/** The size of the read buffer, and roughly the on-disk size of the blocks that one `next` call reads. */
const WINDOW_BYTES = 64 * 1024;

export interface TableFile extends Table {
  readonly path: string;
}

export class TableCursor {
  /** The first key of the table, which may be outside the cursor's range. */
  readonly firstKey: Buffer;
  readonly #path: string;
  readonly #range: KeyRange;
  readonly #file: FileWindow;
  readonly #entries = new EntryReader();
  readonly #memory: BlockMemory;
  /** The buffers that the last returned entries point into, newest last. */
  #pieces: Buffer[] = [];
  /** The unused rest of the last buffer in `#pieces`, from which memory for the next table blocks is allocated. */
  #room: Buffer = Buffer.alloc(0);
  #index: Iterator<IndexEntry> | undefined;
  #isAtEnd = false;

  private constructor({ path, firstKey }: TableFile, range: KeyRange, memory: BlockMemory, file: FileWindow) {
    this.firstKey = firstKey;
    this.#path = path;
    this.#range = range;
    this.#memory = memory;
    this.#file = file;
  }

  /** Opens a cursor over the keys in `range`. It keeps working if the engine deletes the file afterwards. */
  static async open(table: TableFile, range: KeyRange, memory: BlockMemory): Promise<TableCursor> {
    return new TableCursor(table, range, memory, await FileWindow.open(table.path, WINDOW_BYTES));
  }

  /** Returns the next entries, or none at the end. Consume the previous ones first. Rejects with CORRUPTION. */
  async next(): Promise<readonly TableEntry[]> {
    try {
      return await this.#next();
    } catch (error: unknown) {
      throw readFailure(this.#path, error);
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #next(): Promise<readonly TableEntry[]> {
    this.#index ??= await this.#openIndex();
    // Release the buffers of the entries returned last, except the newest buffer, which may have room for more blocks.
    this.#memory.release(this.#pieces.splice(0, this.#pieces.length - 1));
    for (;;) {
      const blocks = await this.#nextBlocks(this.#index);
      if (blocks.length === 0) return [];
      const entries: TableEntry[] = [];
      for (const block of blocks) this.#entries.read(block, entries);
      const inside = this.#inRange(entries);
      if (inside.length > 0) return inside;
    }
  }

  async #openIndex(): Promise<Iterator<IndexEntry>> {
    const footer = await readFooter(this.#file);
    if (typeof footer === 'number') throw corruptFile(this.#path, footer);
    const index = await readIndex(this.#file, footer);
    if (index === undefined) throw corruptFile(this.#path, footer.index.at);
    return index[Symbol.iterator]();
  }

  async #nextBlocks(index: Iterator<IndexEntry>): Promise<readonly Buffer[]> {
    const blocks: Buffer[] = [];
    for (let bytes = 0; bytes < WINDOW_BYTES && !this.#isAtEnd;) {
      const next = index.next();
      this.#isAtEnd = next.done === true;
      if (next.done === true || next.value.lastKey.compare(this.#range.gte) < 0) continue;
      const { handle } = next.value;
      const block = await readBlock(this.#file, handle);
      if (block === undefined) throw corruptFile(this.#path, handle.at);
      blocks.push(decompressBlock(block, (size) => this.#allocate(size)));
      bytes += handle.size;
    }
    return blocks;
  }

  #allocate(bytes: number): Buffer {
    if (bytes > this.#room.length) {
      this.#room = this.#memory.take(bytes);
      this.#pieces.push(this.#room);
    }
    const block = this.#room.subarray(0, bytes);
    this.#room = this.#room.subarray(bytes);
    return block;
  }

  /** Drops the entries outside the range, and ends the cursor once it has passed the range. */
  #inRange(entries: readonly TableEntry[]): readonly TableEntry[] {
    const { gte, lt } = this.#range;
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return entries;
    const isPastEnd = last.key.compare(lt) >= 0;
    this.#isAtEnd ||= isPastEnd;
    if (first.key.compare(gte) >= 0 && !isPastEnd) return entries;
    return entries.filter(({ key }) => key.compare(gte) >= 0 && key.compare(lt) < 0);
  }
}
