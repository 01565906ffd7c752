/**
 * Reads the files of an engine of releases up to 0.11.0, LevelDB or RocksDB 6, without changing them. It verifies all
 * files first, and rejects any damage that a crash cannot explain. contributing/adr/0019 explains what the checks prove.
 */
import { join } from 'node:path';
import type { OldEngine } from '../data-dir/identity.ts';
import type { KeyRange, Pair, Pause } from '../engine/engine.ts';
import { corruptFile, corruptionError } from '../engine/files/corruption.ts';
import { listFiles, readCheckedManifest } from '../engine/files/engine-folder.ts';
import { readSyncMark } from './sync-mark.ts';
import { TableCursor, type TableFile } from './table-cursor.ts';
import { findCorruptionInTable } from './table-file.ts';
import { TableMerge } from './table-merge.ts';
import { WalEntries } from './wal-entries.ts';
import { WalSequence } from './wal-sequence.ts';

const PAGE_ENTRIES = 1_000;

export class OldStore {
  readonly #engine: OldEngine;
  readonly #tables: readonly TableFile[];
  readonly #wal: WalEntries;

  private constructor(engine: OldEngine, tables: readonly TableFile[], wal: WalEntries) {
    this.#engine = engine;
    this.#tables = tables;
    this.#wal = wal;
  }

  /** The caller must hold the folder's lock. Rejects with EngineError CORRUPTION, which names the corrupt file. */
  static async open(directory: string, engine: OldEngine, pause: Pause = () => Promise.resolve()): Promise<OldStore> {
    const folder = join(directory, engine);
    const synced = await readSyncMark(folder);
    const files = await listFiles(folder);
    // A last edit that a crash has torn never took effect, and the files of the earlier edits are checked below.
    const manifest = await readCheckedManifest(folder);
    if (files.logs.size === 0 && (manifest.tables.size > 0 || synced !== undefined))
      throw corruptionError(`the log files (*.log) are missing from ${folder}`);
    const tables = [...manifest.tables].map(([number, table]) => ({ ...table, path: files.tables.get(number) ?? '' }));
    for (const { path } of tables) {
      const at = await findCorruptionInTable(path);
      if (at !== undefined) throw corruptFile(path, at);
      await pause();
    }
    const wal = new WalEntries();
    const sequence = new WalSequence(manifest.lastSequence, synced?.isLast === true ? synced.operation : undefined);
    const replayed = [...files.logs].filter(([number]) => number >= manifest.firstWal).sort(([a], [b]) => a - b);
    for (const [, path] of replayed) await sequence.follow(path, (write) => wal.add(write));
    if (synced !== undefined) sequence.checkEnd(synced.operation);
    return new OldStore(engine, tables, wal);
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    for await (const [pair] of this.pages({ gte: key, lt: Buffer.concat([key, Buffer.of(0)]) })) return pair?.[1];
    return undefined;
  }

  /** Yields the pairs of the range in key order. No page is empty. */
  async *pages(range: KeyRange): AsyncGenerator<readonly Pair[]> {
    const cursors = this.#tables
      .filter(({ firstKey, lastKey }) => firstKey.compare(range.lt) < 0 && lastKey.compare(range.gte) >= 0)
      .map((table) => new TableCursor(table, range));
    const merge = new TableMerge([...cursors, ...this.#wal.sources(range)]);
    try {
      for (let pairs = await merge.next(PAGE_ENTRIES); pairs.length > 0; pairs = await merge.next(PAGE_ENTRIES))
        yield this.#engine === 'rocksdb' ? pairs.map(([key, value]) => [key, loadedValue(value)]) : pairs;
    } finally {
      await merge.close();
    }
  }
}

/** The old RocksDB engine stored a value of n zero bytes (n >= 0) as n + 1 zero bytes. */
function loadedValue(stored: Buffer): Buffer {
  return stored[0] === 0 && stored.every((byte) => byte === 0) ? stored.subarray(1) : stored;
}
