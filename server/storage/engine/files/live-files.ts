/**
 * Reads a database that another thread has open, directly from its table files and its WAL. The engine keeps running
 * meanwhile, and may create and delete files.
 */
import { ifExists } from '../../files.js';
import type { KeyRange } from '../engine.js';
import { corruptionError } from './corruption.js';
import { EngineFolder } from './engine-folder.js';
import { WalEntrySource, readWalEntries } from './wal-entries.js';
import type { Manifest } from './manifest.js';
import { TableMerge } from './table-merge.js';

/** Each reader keeps all table files open, and client connections need file descriptors too. */
const TABLES_MAX = 500;
/**
 * Maximum attempts to open the engine's files. An attempt fails if the engine flushes its memtable (after every 64 MiB
 * of writes) or compacts meanwhile.
 */
const ATTEMPTS_MAX = 20;

export interface LiveFilesOptions {
  /** The engine's directory. */
  readonly path: string;
  readonly range: KeyRange;
  /** The number of iterators to open. All of them see the same point in time. */
  readonly readers: number;
  /** Decodes a value as the engine stores it. */
  readonly loadedValue: (stored: Buffer) => Buffer;
}

/**
 * Opens iterators that see every write that resolved before the call, and a prefix of the later writes. A page of
 * results is valid until the second page after it is requested. Rejects if the files are corrupt or change too often.
 */
export async function openLiveFiles(options: LiveFilesOptions): Promise<readonly TableMerge[]> {
  const folder = new EngineFolder(options.path);
  let manifest = await folder.readLiveManifest();
  for (let attempt = 0; manifest !== undefined && attempt < ATTEMPTS_MAX; attempt += 1) {
    const readers = await openReaders(folder, manifest, options);
    const now = await folder.readLiveManifest();
    // If the first WAL number changed, a memtable flush may have deleted a WAL file before it was read.
    if (readers !== undefined && now?.firstWal === manifest.firstWal) return readers;
    await closeAll(readers ?? []);
    manifest = now;
  }
  throw corruptionError(`the files in ${options.path} cannot be read while the engine is running`);
}

/**
 * Opens the iterators over the table files and the WAL. Returns undefined if the engine has deleted a file meanwhile.
 */
async function openReaders(
  folder: EngineFolder,
  manifest: Manifest,
  { range, readers, loadedValue }: LiveFilesOptions,
): Promise<readonly TableMerge[] | undefined> {
  const names = await folder.names();
  const tables = folder.tableFilesOf(manifest, names);
  if (tables === undefined) return undefined;
  if (tables.length > TABLES_MAX)
    throw corruptionError(`${folder.path} has ${tables.length} tables, the limit is ${TABLES_MAX}`);
  const logged = await ifExists(readWalEntries(folder.walFilesOf(manifest, names), range));
  if (logged === undefined) return undefined;
  const opened: TableMerge[] = [];
  for (let reader = 0; reader < readers; reader += 1) {
    const merge = await TableMerge.open(tables, range, loadedValue, {
      others: [new WalEntrySource(logged)],
      isReused: true,
    });
    if (merge === undefined) {
      await closeAll(opened);
      return undefined;
    }
    opened.push(merge);
  }
  return opened;
}

async function closeAll(readers: readonly TableMerge[]): Promise<void> {
  await Promise.all(readers.map((reader) => reader.close()));
}
