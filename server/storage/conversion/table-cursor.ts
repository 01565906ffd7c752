/** Reads the entries of one table file in key order, several blocks at a time. */
import type { KeyRange } from '../engine/engine.ts';
import { corruptFile, readFailure } from '../engine/files/corruption.ts';
import { FileWindow } from '../engine/files/file-window.ts';
import type { Table } from '../engine/files/manifest.ts';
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
  readonly #entries = new EntryReader();
  /** The file is opened by the first read, so that a merge of many tables needs only few file descriptors. */
  #file: FileWindow | undefined;
  #index: Iterator<IndexEntry> | undefined;
  #isAtEnd = false;

  constructor({ path, firstKey }: TableFile, range: KeyRange) {
    this.firstKey = firstKey;
    this.#path = path;
    this.#range = range;
  }

  /** Returns the next entries, or none at the end. Consume the previous ones first. Rejects with CORRUPTION. */
  async next(): Promise<readonly TableEntry[]> {
    try {
      return await this.#next();
    } catch (error: unknown) {
      throw readFailure(this.#path, error);
    }
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  async #next(): Promise<readonly TableEntry[]> {
    const file = (this.#file ??= await FileWindow.open(this.#path, WINDOW_BYTES));
    this.#index ??= await this.#openIndex(file);
    for (;;) {
      const blocks = await this.#nextBlocks(file, this.#index);
      if (blocks.length === 0) return [];
      const entries: TableEntry[] = [];
      for (const block of blocks) this.#entries.read(block, entries);
      const inside = this.#inRange(entries);
      if (inside.length > 0) return inside;
    }
  }

  async #openIndex(file: FileWindow): Promise<Iterator<IndexEntry>> {
    const footer = await readFooter(file);
    if (typeof footer === 'number') throw corruptFile(this.#path, footer);
    const index = await readIndex(file, footer);
    if (index === undefined) throw corruptFile(this.#path, footer.index.at);
    return index[Symbol.iterator]();
  }

  async #nextBlocks(file: FileWindow, index: Iterator<IndexEntry>): Promise<readonly Buffer[]> {
    const blocks: Buffer[] = [];
    for (let bytes = 0; bytes < WINDOW_BYTES && !this.#isAtEnd;) {
      const next = index.next();
      this.#isAtEnd = next.done === true;
      if (next.done === true || next.value.lastKey.compare(this.#range.gte) < 0) continue;
      const { handle } = next.value;
      const block = await readBlock(file, handle);
      if (block === undefined) throw corruptFile(this.#path, handle.at);
      blocks.push(decompressBlock(block));
      bytes += handle.size;
    }
    return blocks;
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
