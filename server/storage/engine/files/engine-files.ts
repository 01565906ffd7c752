/**
 * Verifies the files of RocksDB and LevelDB before the engine opens them, because the engines silently skip corrupt
 * data and then delete it. The only repair is to truncate a torn manifest edit. contributing/adr/0019 explains what the
 * checks prove.
 */
import { existsSync } from 'node:fs';
import { access, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../files.ts';
import { type Damage, EngineError, type EngineIterator, type EngineOp, type KeyRange, type Pause } from '../engine.ts';
import { corruptFile, corruptionError } from './corruption.ts';
import { EngineFolder, type FolderNames } from './engine-folder.ts';
import { FreshTables } from './fresh-tables.ts';
import { HeldStore } from './held-store.ts';
import { LiveWal } from './live-wal.ts';
import { RestartFiles } from './restart-files.ts';
import { type Flush, WalRepair } from './wal-repair.ts';
import { WalSequence, repeatedOp } from './wal-sequence.ts';
import type { Table, TornTail } from './manifest.ts';
import { readSyncMark, SyncMark } from './sync-mark.ts';
import type { TableFile } from './table-cursor.ts';
import { findCorruptionInTable } from './table-file.ts';

export interface EngineFilesDeps {
  /** An attempt to open the engine that always fails, and changes no data. It fails with LOCKED if the engine is open. */
  readonly tryLock: () => Promise<void>;
  readonly flush: Flush;
  /** Decodes a value as the engine stores it. */
  readonly loadedValue: (stored: Buffer) => Buffer;
  readonly onWalRepaired: ((description: string) => void) | undefined;
}

export class EngineFiles {
  readonly #folder: EngineFolder;
  /** The engine's sequence number of the latest operation. */
  #operations = 0;
  /** The latest sequence number at the time when the engine was opened. */
  #openedAt = 0;
  /** The latest sequence number that is known to be fsynced. */
  #synced = 0;
  readonly #mark: SyncMark;
  readonly #tryLock: () => Promise<void>;
  readonly #store: HeldStore;
  readonly #wal: LiveWal;
  readonly #walRepair: WalRepair;
  readonly #restartFiles: RestartFiles;
  readonly #tables: FreshTables;
  /** Whether the last write was synced. */
  #wasSynced = false;

  /** `path` is the engine's directory, which must exist. */
  constructor(path: string, { tryLock, flush, loadedValue, onWalRepaired: onRepaired }: EngineFilesDeps) {
    const folder = new EngineFolder(path);
    this.#mark = new SyncMark(path);
    const store = new HeldStore(folder, this.#mark);
    const wal = new LiveWal(folder, store);
    const restartFiles = new RestartFiles(folder, wal);
    this.#folder = folder;
    this.#tryLock = tryLock;
    this.#store = store;
    this.#wal = wal;
    this.#restartFiles = restartFiles;
    this.#walRepair = new WalRepair({ folder, store, wal, restartFiles, flush, onRepaired });
    this.#tables = new FreshTables(() => this.#listTables(), loadedValue);
  }

  /**
   * Verifies all files, and rejects with EngineError CORRUPTION, naming the corrupt file. Files that another process is
   * changing can look corrupt. So before it rejects or truncates a file, it calls `refuseLocked`.
   */
  async check(): Promise<void> {
    const tornTail = await this.#check().catch(async (error: unknown) => {
      await this.refuseLocked();
      throw error;
    });
    if (tornTail === undefined) return;
    // A crash left the manifest's last edit incomplete, which the engine would usually reject, so truncate that edit.
    // The files that the earlier edits list are intact.
    await this.refuseLocked();
    const { path, at, size } = tornTail;
    // If the manifest has grown, its last edit was not torn: another process was still writing it.
    if ((await ifExists(stat(path)))?.size !== size) return this.check();
    await truncate(path, at);
  }

  /** See `Engine.refuseLocked`. */
  async refuseLocked(): Promise<void> {
    // The attempt would create a missing lock file.
    if (!existsSync(join(this.#folder.path, 'LOCK'))) return;
    await this.#tryLock().catch((error: unknown) => {
      if (error instanceof EngineError && error.code === 'LOCKED') throw error;
    });
  }

  /** Call it when the engine has opened its files. */
  async onOpened(): Promise<void> {
    this.#store.open();
    this.#wal.check();
    await this.#restartFiles.open();
  }

  /** Whether the engine's path now leads to files that are not its own. */
  get isForeign(): boolean {
    try {
      return this.#store.isReplaced || this.#store.isOpenedElsewhere();
    } catch {
      return false; // The engine cannot change files that this process cannot reach.
    }
  }

  /** See `Engine.hasLostLock`. */
  hasLostLock(): boolean {
    return this.#store.hasLostLock;
  }

  /** Throws CORRUPTION if the files are no longer the engine's. Call it before anything that can make it create files. */
  assertInPlace(): void {
    this.#wal.check();
  }

  /** Like `assertInPlace`. An unsynced write directly after a synced one skips the check, which halves its cost. */
  beforeWrite(isSynced: boolean): void {
    if (isSynced || !this.#wasSynced) this.#wal.checkBeforeWrite();
    this.#wasSynced = isSynced;
  }

  /** See `Engine.findDamage`. */
  async findDamage(): Promise<Damage | undefined> {
    this.#wal.check();
    return this.#restartFiles.findDamage(this.#synced);
  }

  /** See `Engine.repairFiles`. */
  async repair(): Promise<string | undefined> {
    this.#wal.check();
    return this.#restartFiles.repair();
  }

  /** Returns whether the WAL is damaged, and the next write will repair it. */
  prepareWalRepair(): Promise<boolean> {
    return this.#walRepair.retry();
  }

  /** Verifies the table files of the open engine. A missing or short file is left to `findDamage`, and ends no member. */
  async scrub(pause: Pause): Promise<void> {
    this.#wal.check();
    await this.#scrubTables(pause).catch(async (error: unknown) => {
      if ((await this.findDamage()) === undefined) throw error;
    });
  }

  async #scrubTables(pause: Pause): Promise<void> {
    const tables = (await this.#folder.readLiveManifest())?.tables ?? [];
    const names = await this.#folder.names();
    for (const table of tables) {
      try {
        await this.#checkTable(table, names, pause);
      } catch (error: unknown) {
        // Ignore the error if a compaction has deleted the table meanwhile. The engine removes a table from the
        // manifest before deleting its file, so the error is real only if the manifest still lists the table.
        const now = await this.#folder.readLiveManifest();
        if (now?.tables.has(table[0]) === true) throw error;
      }
    }
  }

  /**
   * Flattens the batches into one write. The first `repeated` batches were already written without fsync. If there are
   * any, prepends a marker operation that records how many operations are duplicates, for the WAL check at startup.
   */
  operationsOf(batches: readonly (readonly EngineOp[])[], repeated: number): EngineOp[] {
    // `concat` is many times faster than `flat`.
    const operations = ([] as EngineOp[]).concat(...batches);
    this.#tables.willWrite(operations);
    if (repeated === 0) return operations;
    return [repeatedOp(batches.slice(0, repeated).flat().length)].concat(operations);
  }

  /**
   * Awaits `work`, an engine write of `operations`, repairs a damaged WAL, and records how far the WAL is fsynced. After a
   * failed write, the caller must not write again.
   */
  async write(work: Promise<void>, operations: readonly EngineOp[], isSynced: boolean): Promise<void> {
    try {
      await work;
    } catch (error: unknown) {
      this.#markFailedWrite();
      throw error;
    }
    this.#operations += operations.length;
    const last = operations.at(-1);
    if (this.#walRepair.isDue && last !== undefined) await this.#walRepair.run(last.key, this.#operations);
    if (!isSynced) return;
    this.#synced = this.#operations;
    this.#mark.set({ operation: this.#synced, isLast: false });
  }

  /**
   * Returns an iterator that reads the table files directly if possible. Otherwise it falls back to `pinned`, the
   * engine's own iterator over the same range.
   */
  iterate(range: KeyRange, pinned: EngineIterator): EngineIterator {
    return this.#tables.iterate(range, pinned);
  }

  /** Await it before the engine is closed. */
  idle(): Promise<void> {
    return this.#walRepair.idle();
  }

  close(isEngineClosed = true): void {
    this.#mark.close();
    this.#wal.close();
    this.#store.close(isEngineClosed);
  }

  #markFailedWrite(): void {
    try {
      this.#mark.set({ operation: this.#synced, isLast: true });
    } catch {
      // Recording a failed write only lets the next startup accept garbage at the end of the WAL. A disk that rejects
      // even this small write has also kept the engine from appending garbage, so the error is ignored.
    }
  }

  async #check(): Promise<TornTail | undefined> {
    // Read the last fsynced sequence number first and the WAL second. In the other order, a write that another process
    // makes in between would appear to be missing from the WAL.
    const { path } = this.#folder;
    const synced = await readSyncMark(path);
    const names = await this.#folder.names();
    const { logs, tables } = names;
    const manifest = await this.#folder.readManifest();
    if (manifest === undefined) {
      if (logs.size + tables.size === 0 && synced === undefined) return undefined;
      throw corruptionError(`${join(path, 'CURRENT')} is missing`);
    }
    // The engines create a new store if this call fails. Unlike a read, it ignores the capabilities of a user other than root.
    await access(join(path, 'CURRENT'));
    if (logs.size === 0 && (manifest.tables.size > 0 || synced !== undefined)) {
      throw corruptionError(`the log files (*.log) are missing from ${path}`);
    }
    for (const table of manifest.tables) await this.#checkTable(table, names);
    const sequence = new WalSequence(manifest.lastSequence, synced?.isLast === true ? synced.operation : undefined);
    for (const log of this.#folder.walFilesOf(manifest, names)) await sequence.follow(log);
    if (synced !== undefined) sequence.checkEnd(synced.operation);
    this.#operations = sequence.end;
    this.#openedAt = sequence.end;
    // Everything in the WAL counts as synced, because the engine rewrites it to new, fsynced files when it opens.
    this.#synced = sequence.end;
    return manifest.tornTail;
  }

  /**
   * Lists the table files. Returns an empty list if some data written before the engine was opened is still only in the
   * WAL.
   */
  async #listTables(): Promise<readonly TableFile[]> {
    const manifest = await this.#folder.readLiveManifest();
    if (manifest === undefined || manifest.lastSequence < this.#openedAt) return [];
    return this.#folder.tableFilesOf(manifest, await this.#folder.names()) ?? [];
  }

  async #checkTable(
    [number, { size }]: readonly [number: number, table: Table],
    names: FolderNames,
    pause?: Pause,
  ): Promise<void> {
    const name = names.tables.get(number);
    if (name === undefined) throw corruptionError(`the table file ${number} is missing from ${this.#folder.path}`);
    const path = join(this.#folder.path, name);
    const found = (await stat(path)).size;
    if (found !== size) throw corruptionError(`${path} is damaged: it has ${found} bytes, and ${size} were written`);
    const at = await findCorruptionInTable(path, pause);
    if (at !== undefined) throw corruptFile(path, at);
  }
}

/** Returns whether the directory exists and contains a non-empty WAL or table file. */
export async function holdsWrites(folder: string): Promise<boolean> {
  const names = await ifExists(new EngineFolder(folder).names());
  const files = names === undefined ? [] : [...names.logs.values(), ...names.tables.values()];
  const sizes = await Promise.all(files.map(async (name) => (await stat(join(folder, name))).size));
  return sizes.some((size) => size > 0);
}
