/**
 * The engine's folder. It holds the lock file, and RocksDB's files in one subfolder, which gets a new random name each time
 * the engine becomes writable. RocksDB creates and deletes files by their path, also in the background and while it
 * closes. The name keeps it from destroying a store that has taken the path, or that a second process has opened.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, renameSync } from 'node:fs';
import { access, constants, mkdir, readdir, readFile, rename, rm, statfs } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { replaceFile } from '../../../../common/platform/replace-file.ts';
import { SerialQueue } from '../../../lib/serial-queue.ts';
import {
  directoryBytes,
  ifExists,
  isDenied,
  lostAccess,
  makeDurableFolder,
  syncDirectoryEntries,
} from '../../files.ts';
import { type Damage, EngineError, type EngineFiles } from '../engine.ts';
import { corruptionError, lostFiles } from '../files/corruption.ts';
import { findWrongTables, holdsWrites, listFiles, readCurrentManifest } from '../files/engine-folder.ts';
import { HeldPath } from '../files/held-path.ts';
import { type FolderLock, LOCK_FILE, lockFolder } from '../files/lock-file.ts';
import type { Manifest } from '../files/manifest.ts';

const DATABASE_NAME = /^[0-9a-f]{16}$/;
/** Room for both memtables, and for a new segment of the log. */
const FLUSH_BYTES_MAX = 40 * 1024 * 1024;

/** The files that RocksDB creates when it opens. */
interface OpenedFiles {
  readonly manifest: HeldPath;
  /** The largest size of the manifest so far. */
  manifestBytes: number;
  /** The binding does not open a database without this file. */
  readonly options: { readonly path: string; readonly text: string };
}

export class StateFolder implements EngineFiles {
  readonly #path: string;
  #lock: FolderLock | undefined;
  #database: HeldPath | undefined;
  #opened: OpenedFiles | undefined;
  #lastBytes = 0;
  /** Keeps checks and repairs away from the files while RocksDB replaces them. */
  readonly #turns = new SerialQueue();

  constructor(path: string) {
    this.#path = path;
  }

  /** Locks the folder, and returns the path of its database. A database without tables is empty, and does not count. */
  async lock(): Promise<string | undefined> {
    await makeDurableFolder(this.#path);
    this.#lock = await lockFolder(this.#path);
    const [found, another] = await databasesIn(this.#path);
    if (another !== undefined) throw corruptionError(`${found} and ${another} are two copies of the state`);
    // If the lock file was deleted, RocksDB's own may still show a running member, which `claim` would end.
    if (found !== undefined && existsSync(join(found, LOCK_FILE))) (await lockFolder(found)).release();
    return found;
  }

  /** Renames the database that `lock` has returned, or creates an empty folder for one. Returns the new path. */
  async claim(found: string | undefined): Promise<string> {
    const path = this.#newPath();
    for (const folder of await subfoldersOf(this.#path)) if (folder !== found) await rm(folder, { recursive: true });
    await (found === undefined ? mkdir(path, { mode: 0o700 }) : rename(found, path));
    await syncDirectoryEntries(this.#path);
    this.#database = new HeldPath(path);
    return path;
  }

  /** Runs `open`, in which RocksDB opens the database for writing, and remembers the files that it has created. */
  opening(open: () => Promise<void>): Promise<void> {
    return this.#turns.run(() => open().then(() => this.#remember()));
  }

  async #remember(): Promise<void> {
    const folder = this.#databasePath;
    const { path, size } = await readCurrentManifest(folder);
    const { options } = await listFiles(folder);
    const optionsPath = options.get(Math.max(...options.keys())) ?? '';
    const text = await readFile(optionsPath, 'utf8');
    this.#opened?.manifest.close();
    this.#opened = { manifest: new HeldPath(path), manifestBytes: size, options: { path: optionsPath, text } };
  }

  release(): void {
    this.#opened?.manifest.close();
    this.#database?.close();
    this.#lock?.release();
    this.#opened = this.#database = this.#lock = undefined;
  }

  get hasLostLock(): boolean {
    return this.#lock?.isLost() ?? false;
  }

  get manifestBytes(): number {
    return this.#opened?.manifest.size ?? 0;
  }

  /** Without access to the files it returns the last size, so that the member still reports its status. */
  async allocatedBytes(): Promise<number> {
    try {
      if (this.#database !== undefined) this.#lastBytes = await directoryBytes(this.#database.path);
    } catch (error: unknown) {
      if (!isDenied(error)) throw error;
    }
    return this.#lastBytes;
  }

  assertInPlace(): void {
    const database = this.#database;
    if (database?.isLost() !== true) return;
    // Only a copy of this database has its name. RocksDB must not write there.
    if (existsSync(database.path)) renameSync(database.path, this.#newPath());
    throw lostFiles(this.#path);
  }

  findDamage(): Promise<Damage | undefined> {
    return this.#turns.run(() => this.#findDamage());
  }

  repair(): Promise<readonly string[]> {
    return this.#turns.run(() => this.#repair());
  }

  async hasRoom(): Promise<boolean> {
    const { bavail, bsize } = await statfs(this.#path);
    return bavail * bsize >= FLUSH_BYTES_MAX;
  }

  async #findDamage(): Promise<Damage | undefined> {
    this.assertInPlace();
    if (this.#opened === undefined) return undefined;
    try {
      return (await this.#findUnreadable(this.#opened)) ?? (await this.#findLostWriteAccess());
    } catch (error: unknown) {
      if (isDenied(error)) return { description: lostAccess(error), affectsReads: true };
      if (!(error instanceof EngineError && error.code === 'CORRUPTION')) throw error;
      return { description: error.message, affectsReads: true };
    }
  }

  async #repair(): Promise<readonly string[]> {
    this.assertInPlace();
    if (this.#opened === undefined || this.#opened.manifest.isLost()) return [];
    const { manifest, options } = this.#opened;
    const current = { path: join(this.#databasePath, 'CURRENT'), text: `${basename(manifest.path)}\n` };
    const repaired: string[] = [];
    for (const { path, text } of [current, options]) {
      if ((await ifExists(readFile(path, 'utf8'))) === text) continue;
      await replaceFile(path, text);
      await syncDirectoryEntries(this.#databasePath);
      repaired.push(path);
    }
    return repaired;
  }

  get #databasePath(): string {
    if (this.#database === undefined) throw new EngineError('CLOSED', 'the database is not open');
    return this.#database.path;
  }

  #newPath(): string {
    return join(this.#path, randomBytes(8).toString('hex'));
  }

  async #findUnreadable(opened: OpenedFiles): Promise<Damage | undefined> {
    const folder = this.#databasePath;
    const wrongTables = await findWrongTables(folder, await this.#readManifest(opened));
    // A compaction removes a table from the manifest before it deletes the file.
    const manifest = wrongTables.size === 0 ? undefined : await this.#readManifest(opened);
    for (const [number, description] of wrongTables)
      if (manifest?.tables.has(number) === true) return { description, affectsReads: true };
    for (const table of (await listFiles(folder)).tables.values()) await ifExists(access(table, constants.R_OK));
    const { path, text } = opened.options;
    if ((await ifExists(readFile(path, 'utf8'))) === text) return undefined;
    return { description: `${path} is missing or was changed`, affectsReads: false };
  }

  async #readManifest(opened: OpenedFiles): Promise<Manifest> {
    const knownBytes = opened.manifestBytes;
    const manifest = await readCurrentManifest(this.#databasePath);
    if (manifest.path !== opened.manifest.path || opened.manifest.isLost() || manifest.size < knownBytes)
      throw corruptionError(`${opened.manifest.path} was truncated or replaced`);
    opened.manifestBytes = Math.max(opened.manifestBytes, manifest.size);
    return manifest;
  }

  /** A start renames the database's folder, creates files in it, and locks the lock file. */
  async #findLostWriteAccess(): Promise<Damage | undefined> {
    try {
      for (const path of [this.#path, this.#databasePath, join(this.#path, LOCK_FILE)])
        await ifExists(access(path, constants.W_OK));
      return undefined;
    } catch (error: unknown) {
      if (isDenied(error)) return { description: lostAccess(error), affectsReads: false };
      throw error;
    }
  }
}

/** Returns the databases with data in an engine's folder. There is at most one, unless two folders were merged. */
export async function databasesIn(path: string): Promise<readonly string[]> {
  const found: string[] = [];
  for (const folder of await subfoldersOf(path)) if (await holdsWrites(folder)) found.push(folder);
  return found;
}

async function subfoldersOf(path: string): Promise<readonly string[]> {
  const names = (await ifExists(readdir(path))) ?? [];
  return names.filter((name) => DATABASE_NAME.test(name)).map((name) => join(path, name));
}
