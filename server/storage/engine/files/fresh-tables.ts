/**
 * Reads the tables of an engine that has just been opened. Both engines then have everything in them, and a start reads millions of
 * entries, each of which the bindings copy into two pieces of memory: that takes them three times as long.
 */
import type { BindingIterator } from '../engine-binding.js';
import type { EngineOp, KeyRange, Pair } from '../engine.js';
import type { TablePlace } from './table-cursor.js';
import { TableMerge } from './table-merge.js';

/** A start writes a few. Later all reads are the engine's. */
const WRITTEN_KEYS_MAX = 64;
/** The engine has files of its own open, and a process must not have many. */
const TABLES_MAX = 100;
/** So many tell what a range holds. */
const FIRST_ENTRIES = 64;
/** What the first entries take on average. The engines decompress larger ones faster, beside the main thread. */
const ENTRY_BYTES_MAX = 1024;
/** Where less is stored, the engine answers before the tables are open here. */
const TABLE_BYTES_MIN = 64 * 1024;

export class FreshTables {
  readonly #list: () => Promise<readonly TablePlace[]>;
  /** As they were at the first question: none of them changes, and what the engine adds is written since. */
  #tables: Promise<readonly TablePlace[]> | undefined;
  readonly #loadedValue: (stored: Buffer) => Buffer;
  /** Since the engine was opened; undefined when there are too many. */
  #writtenKeys: Buffer[] | undefined = [];

  /** `list`: the tables of the open engine, none when they do not have everything. */
  constructor(list: () => Promise<readonly TablePlace[]>, loadedValue: (stored: Buffer) => Buffer) {
    this.#list = list;
    this.#loadedValue = loadedValue;
  }

  /** Before each write. */
  willWrite(operations: readonly EngineOp[]): void {
    if (this.#writtenKeys === undefined) return;
    if (this.#writtenKeys.length + operations.length > WRITTEN_KEYS_MAX) this.#writtenKeys = undefined;
    else this.#writtenKeys.push(...operations.map(({ key }) => key));
  }

  /** `pinned`: the engine's own iterator over the range, which reads it when the tables cannot be read here. */
  iterate(range: KeyRange, pinned: BindingIterator): BindingIterator {
    return this.#haveAllOf(range) ? new FreshIterator(pinned, (gte) => this.#open({ ...range, gte })) : pinned;
  }

  #haveAllOf({ gte, lt }: KeyRange): boolean {
    return this.#writtenKeys?.every((key) => key.compare(gte) < 0 || key.compare(lt) >= 0) ?? false;
  }

  /** Undefined when they cannot be read. */
  async #open(range: KeyRange): Promise<TableMerge | undefined> {
    this.#tables ??= this.#list();
    const tables = await this.#tables;
    const bytes = tables.reduce((sum, { size }) => sum + size, 0);
    if (bytes < TABLE_BYTES_MIN || tables.length > TABLES_MAX) return undefined;
    const merge = await TableMerge.open(tables, range, this.#loadedValue);
    // What was written meanwhile may be in a table that is new.
    if (merge === undefined || this.#haveAllOf(range)) return merge;
    await merge.close();
    return undefined;
  }
}

/** The engine answers first. Most ranges end there or have large entries, and to open the tables for them would take longer. */
class FreshIterator implements BindingIterator {
  readonly #pinned: BindingIterator;
  readonly #open: (from: Buffer) => Promise<TableMerge | undefined>;
  #merge: TableMerge | undefined;
  #hasBegun = false;

  constructor(pinned: BindingIterator, open: (from: Buffer) => Promise<TableMerge | undefined>) {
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
