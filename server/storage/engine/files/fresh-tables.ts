/**
 * Speeds up startup by reading the table files (SSTs) of a newly opened database directly. On opening, both LevelDB and
 * RocksDB flush all data to table files. Startup reads millions of entries, and the native bindings take three times as
 * long because they allocate two buffers for each entry.
 */
import type { EngineIterator, EngineOp, KeyRange, Pair } from '../engine.ts';
import type { TableFile } from './table-cursor.ts';
import { TableMerge } from './table-merge.ts';

/**
 * Once more keys than this have been written since the engine opened, all reads go through the engine and no longer
 * directly to its table files. Startup writes only a few keys.
 */
const WRITTEN_KEYS_MAX = 64;
/** With more table files than this, reads go through the engine, to limit the number of open file descriptors. */
const TABLES_MAX = 100;
/** The first entries of a range are read through the engine's iterator, up to this many, to estimate the entry size. */
const FIRST_ENTRIES = 64;
/** Above this average entry size, the engine beats direct table reads: it decompresses faster, off the main thread. */
const ENTRY_BYTES_MAX = 1024;
/** Below this total table size, reading through the engine is faster than opening the tables. */
const TABLE_BYTES_MIN = 64 * 1024;

export class FreshTables {
  readonly #list: () => Promise<readonly TableFile[]>;
  /**
   * The engine's table files, cached at first use. The list needs no refresh: table files are immutable, and newer ones
   * add only keys written since the engine was opened, which `#writtenKeys` tracks.
   */
  #tables: Promise<readonly TableFile[]> | undefined;
  readonly #loadedValue: (stored: Buffer) => Buffer;
  /** The keys written since the engine was opened, or undefined once there are more than WRITTEN_KEYS_MAX. */
  #writtenKeys: Buffer[] | undefined = [];

  /** `list` returns the open engine's table files, or none if they do not hold all of its data. */
  constructor(list: () => Promise<readonly TableFile[]>, loadedValue: (stored: Buffer) => Buffer) {
    this.#list = list;
    this.#loadedValue = loadedValue;
  }

  /**
   * Call before each engine write. Records the written keys: a range that contains one of them can no longer be read
   * directly from the table files.
   */
  willWrite(operations: readonly EngineOp[]): void {
    if (this.#writtenKeys === undefined) return;
    if (this.#writtenKeys.length + operations.length > WRITTEN_KEYS_MAX) this.#writtenKeys = undefined;
    else this.#writtenKeys.push(...operations.map(({ key }) => key));
  }

  /**
   * Returns an iterator that reads `range` directly from the table files. It falls back to the engine's own iterator,
   * `pinned`, if a key in the range may have been written since the engine opened, or if the engine would be faster.
   */
  iterate(range: KeyRange, pinned: EngineIterator): EngineIterator {
    return this.#haveAllOf(range) ? new FreshIterator(pinned, (gte) => this.#open({ ...range, gte })) : pinned;
  }

  #haveAllOf({ gte, lt }: KeyRange): boolean {
    return this.#writtenKeys?.every((key) => key.compare(gte) < 0 || key.compare(lt) >= 0) ?? false;
  }

  /** Opens the table files to read `range` directly. Returns undefined if it must be read through the engine. */
  async #open(range: KeyRange): Promise<TableMerge | undefined> {
    this.#tables ??= this.#list();
    const tables = await this.#tables;
    const bytes = tables.reduce((sum, { size }) => sum + size, 0);
    if (bytes < TABLE_BYTES_MIN || tables.length > TABLES_MAX) return undefined;
    const merge = await TableMerge.open(tables, range, this.#loadedValue);
    // Check again, because the range may have been written to while the tables were being opened.
    if (merge === undefined || this.#haveAllOf(range)) return merge;
    await merge.close();
    return undefined;
  }
}

/**
 * Reads the first entries of a range through the engine, as a sample. If more may follow and the sampled entries are
 * small, it reads the rest directly from the table files, which is faster for small entries.
 */
class FreshIterator implements EngineIterator {
  readonly #pinned: EngineIterator;
  readonly #open: (from: Buffer) => Promise<TableMerge | undefined>;
  #merge: TableMerge | undefined;
  #hasBegun = false;

  constructor(pinned: EngineIterator, open: (from: Buffer) => Promise<TableMerge | undefined>) {
    this.#pinned = pinned;
    this.#open = open;
  }

  async next(maxEntries: number): Promise<readonly Pair[]> {
    if (this.#hasBegun) return (this.#merge ?? this.#pinned).next(maxEntries);
    this.#hasBegun = true;
    const count = Math.min(maxEntries, FIRST_ENTRIES);
    const first = await this.#pinned.next(count);
    const [lastKey] = first[count - 1] ?? [];
    if (lastKey !== undefined && !areLarge(first))
      this.#merge = await this.#open(Buffer.concat([lastKey, Buffer.of(0)]));
    return first;
  }

  async close(): Promise<void> {
    await this.#merge?.close();
    await this.#pinned.close();
  }
}

function areLarge(pairs: readonly Pair[]): boolean {
  return pairs.reduce((sum, [key, value]) => sum + key.length + value.length, 0) > pairs.length * ENTRY_BYTES_MAX;
}
