/**
 * The tables of both engines: blocks, each followed by its type and checksum, and a footer that says where the index is. The
 * bindings read blocks without looking at the checksum. As each block ends with its own checksum, a walk finds where it ends and needs
 * no index.
 */
import type { Pause } from '../engine.js';
import { CRC_START, crcWith } from '../../../lib/crc.js';
import { CRC32C, storedCrc } from './crc32c.js';
import { FileWindow } from './file-window.js';
import { readBlock, readIndex, TRAILER_BYTES } from './table-block.js';
import { type BlockPlace, readFooter, type TableFooter } from './table-footer.js';

/** Plain or compressed by snappy: the bindings know no other. */
const TYPE_MAX = 1;

/** Where a table cannot be read; undefined when it is whole. */
export function damageInTable(path: string, pause?: Pause): Promise<number | undefined> {
  const search = async (file: FileWindow): Promise<number | undefined> => {
    const footer = await readFooter(file);
    const end = typeof footer === 'number' ? footer : footer.at;
    const walk = new BlockWalk(file, end, typeof footer === 'number' ? [] : await placesIn(file, footer));
    const damagedAt = await walk.run();
    if (damagedAt !== undefined) return damagedAt;
    const isBlock = ({ at, size }: BlockPlace): boolean => walk.blocks.get(at) === size;
    return typeof footer !== 'number' && isBlock(footer.metaIndex) && isBlock(footer.index) ? undefined : end;
  };
  return FileWindow.over(path, search, pause);
}

/** Of the blocks that the footer and the index know. */
async function placesIn(file: FileWindow, footer: TableFooter): Promise<readonly BlockPlace[]> {
  const index = await readIndex(file, footer);
  return index === undefined ? [] : [...Array.from(index, ({ place }) => place), footer.index];
}

class BlockWalk {
  /** Sizes by place. */
  readonly blocks = new Map<number, number>();
  readonly #file: FileWindow;
  readonly #end: number;
  /** What the index says. It is as good as a walk, and takes a third of its time. */
  readonly #sizes: ReadonlyMap<number, number>;

  /** `end`: where the footer begins. */
  constructor(file: FileWindow, end: number, known: readonly BlockPlace[]) {
    this.#file = file;
    this.#end = end;
    this.#sizes = new Map(known.map(({ at, size }) => [at, size]));
  }

  /** Answers where the first block begins that has no end. */
  async run(): Promise<number | undefined> {
    let start = 0;
    let last: number | undefined;
    while (start < this.#end) {
      let end = (await this.#endByIndex(start)) ?? (await this.#endOf(start, start));
      if (end === undefined) {
        // One place in four billion looks like the end of a block and is none.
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

  /** Where the trailer ends of the block that begins at `start`, behind `after`. */
  async #endOf(start: number, after: number): Promise<number | undefined> {
    let state = CRC_START;
    for (let at = start; at + TRAILER_BYTES <= this.#end; ) {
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
