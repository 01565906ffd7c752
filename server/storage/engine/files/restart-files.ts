/**
 * Checks that the files from which an open engine would restart are complete and accessible. It reads no table, and 7 bytes
 * of each WAL.
 */
import { access, constants, open, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from '../../../../common/platform/replace-file.ts';
import { ifExists, isDenied, syncDirectoryEntries } from '../../files.ts';
import { type Damage, EngineError } from '../engine.ts';
import { corruptionError } from './corruption.ts';
import type { EngineFolder, FolderNames } from './engine-folder.ts';
import type { LiveWal, WalDamage } from './live-wal.ts';
import type { Manifest } from './manifest.ts';
import { HEADER_BYTES, startsWithHole } from './wal-records.ts';

const unreadable = (description: string): Damage => ({ description, affectsReads: true });
const lostAccess = ({ message }: Error): string => `the member has lost access to its files (${message})`;

export class RestartFiles {
  readonly #folder: EngineFolder;
  readonly #wal: LiveWal;
  /** The newest manifest that could be read. */
  #known: Manifest | undefined;

  constructor(folder: EngineFolder, wal: LiveWal) {
    this.#folder = folder;
    this.#wal = wal;
  }

  /** Call it when the engine has been opened, so that its tables are known even if the manifest is lost at once. */
  async open(): Promise<void> {
    await this.#readManifest().catch(() => undefined);
  }

  /** Describes the worst damage. `synced` is the sequence number of the last fsynced operation. */
  async findDamage(synced: number): Promise<Damage | undefined> {
    try {
      return await this.#find(synced);
    } catch (error: unknown) {
      if (isDenied(error)) return unreadable(lostAccess(error));
      if (!(error instanceof EngineError && error.code === 'CORRUPTION')) throw error;
      const table = await this.#findShortKnownTable();
      return unreadable(table === undefined ? error.message : `${table}, and ${error.message}`);
    }
  }

  /** Whether the engine can read all tables and create files. A compaction that cannot do so ends the member. */
  async canCompact(readManifest: () => Promise<Manifest | undefined>): Promise<boolean> {
    try {
      const manifest = await readManifest();
      if (manifest === undefined) return false;
      const shortTables = await this.#findShortTables(manifest, await this.#folder.names());
      // A running compaction may have deleted a table, which it first removes from the manifest.
      const { tables } = (await readManifest()) ?? manifest;
      if (shortTables.keys().some((number) => tables.has(number))) return false;
      return (await this.#findLostWriteAccess()) === undefined;
    } catch {
      return false;
    }
  }

  /** Rewrites a missing or empty CURRENT, and returns its path. With one manifest in the directory, its content is certain. */
  async repair(): Promise<string | undefined> {
    const { path } = this.#folder;
    const current = join(path, 'CURRENT');
    const text = (await ifExists(readFile(current, 'latin1'))) ?? '';
    if (text !== '') return undefined;
    const manifests = [...(await this.#folder.names()).manifests.values()];
    if (manifests.length !== 1) return undefined;
    await replaceFile(current, `${manifests[0]}\n`);
    await syncDirectoryEntries(path);
    return current;
  }

  async #find(synced: number): Promise<Damage | undefined> {
    const manifest = await this.#readManifest();
    const names = await this.#folder.names();
    const shortTables = await this.#findShortTables(manifest, names);
    const isWalDamaged = await this.#isWalDamaged(manifest, names, synced);
    if (shortTables.size === 0 && !isWalDamaged) return this.#findLostWriteAccess();
    // The engine removes a file from the manifest before it deletes the file.
    const now = await this.#readManifest();
    for (const [number, description] of shortTables) if (now.tables.has(number)) return unreadable(description);
    if (!isWalDamaged || now.firstWal !== manifest.firstWal) return undefined;
    const known = this.#wal.damage;
    const damage: WalDamage =
      known !== undefined && known.number >= now.firstWal
        ? known
        : { number: now.firstWal, cause: 'emptied or replaced' };
    this.#wal.damage = damage;
    const description = `a write-ahead log (*.log) in ${this.#folder.path} was ${damage.cause}`;
    return { description, affectsReads: false };
  }

  async #readManifest(): Promise<Manifest> {
    const { path } = this.#folder;
    const firstWal = this.#known?.firstWal ?? 0;
    const manifest = await this.#folder.readLiveManifest();
    if (manifest === undefined) throw corruptionError(`${join(path, 'CURRENT')} is missing`);
    if (manifest.firstWal < firstWal) throw corruptionError(`the MANIFEST file in ${path} was truncated`);
    if (manifest.firstWal >= (this.#known?.firstWal ?? 0)) this.#known = manifest;
    return manifest;
  }

  /** Describes a damaged table of the last readable manifest, unless a compaction may have deleted it since. */
  async #findShortKnownTable(): Promise<string | undefined> {
    const known = this.#known;
    const names = await this.#folder.names();
    if (known === undefined || names.tables.keys().some((number) => !known.tables.has(number))) return undefined;
    const [first] = (await this.#findShortTables(known, names)).values();
    return first;
  }

  /** A start creates files in the directory, and opens two existing files for writing. */
  async #findLostWriteAccess(): Promise<Damage | undefined> {
    try {
      for (const name of ['', 'LOCK', 'synced']) await ifExists(access(join(this.#folder.path, name), constants.W_OK));
      return undefined;
    } catch (error: unknown) {
      if (isDenied(error)) return { description: lostAccess(error), affectsReads: false };
      throw error;
    }
  }

  /** Returns a description of each missing or short table, by its number. Rejects if a table may not be read. */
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
      else await ifExists(access(join(path, name), constants.R_OK));
    }
    return found;
  }

  async #isWalDamaged(manifest: Manifest, names: FolderNames, synced: number): Promise<boolean> {
    if ((this.#wal.damage?.number ?? -1) >= manifest.firstWal) return true;
    const files = this.#folder.walFilesOf(manifest, names);
    const starts = await Promise.all(files.map((file) => ifExists(readStart(file))));
    const written = starts.filter((start) => start !== undefined && start.length > 0);
    const hasHole = written.some((start) => start !== undefined && startsWithHole(start));
    const lacksWrites = written.length === 0 && synced > manifest.lastSequence;
    return hasHole || lacksWrites;
  }
}

async function readStart(path: string): Promise<Buffer> {
  const file = await open(path, 'r');
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(HEADER_BYTES), 0, HEADER_BYTES, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}
