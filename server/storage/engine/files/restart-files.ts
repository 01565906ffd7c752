/** Checks that the files from which an open engine would restart are complete. It reads no table, and 7 bytes of each WAL. */
import { open, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from '#common/platform/replace-file.js';
import { ifExists, syncDirectoryEntries } from '../../files.js';
import { type Damage, EngineError } from '../engine.js';
import type { EngineFolder, FolderNames } from './engine-folder.js';
import type { LiveWal } from './live-wal.js';
import type { Manifest } from './manifest.js';

/** The header of a WAL record has its length and type, so it is never all zeros. */
const RECORD_HEADER_BYTES = 7;

const unreadable = (description: string): Damage => ({ description, affectsReads: true });

export class RestartFiles {
  readonly #folder: EngineFolder;
  readonly #wal: LiveWal;
  /** The highest `firstWal` that the manifest has had. */
  #firstWal = 0;

  constructor(folder: EngineFolder, wal: LiveWal) {
    this.#folder = folder;
    this.#wal = wal;
  }

  /** Describes a file that is missing or short. `synced` is the sequence number of the last fsynced operation. */
  async findDamage(synced: number): Promise<Damage | undefined> {
    try {
      return await this.#find(synced);
    } catch (error: unknown) {
      if (error instanceof EngineError && error.code === 'CORRUPTION') return unreadable(error.message);
      throw error;
    }
  }

  /** Rewrites a missing or empty CURRENT, and returns its path. With one manifest in the directory, its content is certain. */
  async repair(): Promise<string | undefined> {
    const { path } = this.#folder;
    const current = join(path, 'CURRENT');
    const text = (await ifExists(readFile(current, 'latin1'))) ?? '';
    if (text !== '') return undefined;
    const manifests = (await readdir(path)).filter((name) => /^MANIFEST-\d+$/.test(name));
    if (manifests.length !== 1) return undefined;
    await replaceFile(current, `${manifests[0]}\n`);
    await syncDirectoryEntries(path);
    return current;
  }

  async #find(synced: number): Promise<Damage | undefined> {
    const { path } = this.#folder;
    const firstWal = this.#firstWal;
    const manifest = await this.#folder.readLiveManifest();
    if (manifest === undefined) return unreadable(`${join(path, 'CURRENT')} is missing`);
    if (manifest.firstWal < firstWal) return unreadable(`the MANIFEST file in ${path} was truncated`);
    this.#firstWal = Math.max(this.#firstWal, manifest.firstWal);
    const names = await this.#folder.names();
    const shortTables = await this.#findShortTables(manifest, names);
    const isWalDamaged = await this.#isWalDamaged(manifest, names, synced);
    if (shortTables.size === 0 && !isWalDamaged) return undefined;
    // The engine removes a file from the manifest before it deletes the file.
    const now = await this.#folder.readLiveManifest();
    for (const [number, description] of shortTables) if (now?.tables.has(number)) return unreadable(description);
    if (!isWalDamaged || now?.firstWal !== manifest.firstWal) return undefined;
    const description = `a write-ahead log (*.log) in ${path} was emptied, truncated or replaced`;
    return { description, affectsReads: false };
  }

  /** Returns a description of each missing or short table, by its number. */
  async #findShortTables({ tables }: Manifest, names: FolderNames): Promise<ReadonlyMap<number, string>> {
    const { path } = this.#folder;
    const found = new Map<number, string>();
    for (const [number, { size }] of tables) {
      const name = names.tables.get(number);
      const stats = name === undefined ? undefined : await ifExists(stat(join(path, name)));
      if (name === undefined || stats === undefined)
        found.set(number, `the table file ${number} is missing from ${path}`);
      else if (stats.size < size)
        found.set(number, `${join(path, name)} has ${stats.size} bytes, and ${size} were written`);
    }
    return found;
  }

  async #isWalDamaged(manifest: Manifest, names: FolderNames, synced: number): Promise<boolean> {
    if ((this.#wal.damagedNumber ?? -1) >= manifest.firstWal) return true;
    const files = this.#folder.walFilesOf(manifest, names);
    const starts = await Promise.all(files.map((file) => ifExists(readStart(file))));
    const written = starts.filter((start) => start !== undefined && start.length > 0);
    // The engine continues at its old offset in an emptied file, which leaves zeros before it.
    const hasHole = written.some((start) => start?.length === RECORD_HEADER_BYTES && start.every((byte) => byte === 0));
    const lacksWrites = written.length === 0 && synced > manifest.lastSequence;
    return hasHole || lacksWrites;
  }
}

async function readStart(path: string): Promise<Buffer> {
  const file = await open(path, 'r');
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(RECORD_HEADER_BYTES), 0, RECORD_HEADER_BYTES, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}
