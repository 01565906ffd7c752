/**
 * Verifies every byte of a table file (SST) of an old engine.
 * A table is a series of blocks, each followed by its compression type and checksum, and a footer that locates the
 * index. A block that is not in the index is delimited by scanning for a matching checksum.
 */
import { CRC_START, crcWith } from '../../lib/crc.ts';
import { CRC32C, storedCrc } from '../engine/files/crc32c.ts';
import { FileWindow } from '../engine/files/file-window.ts';
import { readBlock, readIndex, TRAILER_BYTES } from './table-block.ts';
import { type BlockHandle, readFooter, type TableFooter } from './table-footer.ts';

/** The LevelDB and RocksDB bindings support only two compression types: 0 (none) and 1 (Snappy). */
const TYPE_MAX = 1;

/** Returns the offset of the first corruption in a table file, or undefined if the file is intact. */
export function findCorruptionInTable(path: string): Promise<number | undefined> {
  const search = async (file: FileWindow): Promise<number | undefined> => {
    const footer = await readFooter(file);
    const end = typeof footer === 'number' ? footer : footer.at;
    const walk = new BlockWalk(file, end, typeof footer === 'number' ? [] : await blockHandlesIn(file, footer));
    const corruptAt = await walk.run();
    if (corruptAt !== undefined) return corruptAt;
    const isBlock = ({ at, size }: BlockHandle): boolean => walk.blocks.get(at) === size;
    return typeof footer !== 'number' && isBlock(footer.metaIndex) && isBlock(footer.index) ? undefined : end;
  };
  return FileWindow.over(path, search);
}

/** Returns the handles of the data blocks and the index block, or none if the index is corrupt. */
async function blockHandlesIn(file: FileWindow, footer: TableFooter): Promise<readonly BlockHandle[]> {
  const index = await readIndex(file, footer);
  return index === undefined ? [] : [...Array.from(index, ({ handle }) => handle), footer.index];
}

class BlockWalk {
  /** The sizes of the verified blocks, by offset. */
  readonly blocks = new Map<number, number>();
  readonly #file: FileWindow;
  readonly #end: number;
  /**
   * Block sizes from the table's index, by offset. A block of known size is verified in a third of the time that it
   * takes to find its end by scanning for a matching checksum.
   */
  readonly #sizes: ReadonlyMap<number, number>;

  /** `end` is the offset of the table's footer. `known` holds the positions of the blocks that its index lists. */
  constructor(file: FileWindow, end: number, known: readonly BlockHandle[]) {
    this.#file = file;
    this.#end = end;
    this.#sizes = new Map(known.map(({ at, size }) => [at, size]));
  }

  /** Verifies all blocks. Returns the offset of the first corrupt block, or undefined if all are intact. */
  async run(): Promise<number | undefined> {
    let start = 0;
    let last: number | undefined;
    while (start < this.#end) {
      let end = (await this.#endByIndex(start)) ?? (await this.#endOf(start, start));
      if (end === undefined) {
        // No valid block starts here. The previous block may really be longer, if its checksum matched too early by
        // chance (1 in 2^32), so search for a later end of that block.
        end = last === undefined ? undefined : await this.#endOf(last, start);
        if (end === undefined || last === undefined) return start;
        start = last;
      }
      this.blocks.set(start, end - start - TRAILER_BYTES);
      last = start;
      start = end;
    }
    return undefined;
  }

  async #endByIndex(start: number): Promise<number | undefined> {
    const size = this.#sizes.get(start);
    const block = size === undefined ? undefined : await readBlock(this.#file, { at: start, size });
    return block && start + block.length;
  }

  /**
   * Returns the end of the block at offset `start`, by scanning for a trailer whose checksum matches the bytes so far.
   * Trailers before offset `after` are ignored.
   */
  async #endOf(start: number, after: number): Promise<number | undefined> {
    let state = CRC_START;
    for (let at = start; at + TRAILER_BYTES <= this.#end;) {
      const part = await this.#file.from(at, TRAILER_BYTES);
      const count = Math.min(part.length, this.#end - at) - TRAILER_BYTES + 1;
      if (count <= 0) return undefined;
      for (let place = 0; place < count; place += 1) {
        const byte = part[place] ?? 0;
        state = crcWith(CRC32C, state, byte);
        const isEnd = byte <= TYPE_MAX && storedCrc(state) === part.readInt32LE(place + 1);
        if (isEnd && at + place >= after) return at + place + TRAILER_BYTES;
      }
      at += count;
    }
    return undefined;
  }
}
