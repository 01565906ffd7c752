/**
 * Reads a database that another thread has open, directly from its table files and its WAL. The engine keeps running
 * meanwhile, and may create and delete files.
 */
import { ifExists } from '../../files.ts';
import type { KeyRange } from '../engine.ts';
import { corruptionError } from './corruption.ts';
import { EngineFolder } from './engine-folder.ts';
import { WalEntrySource, readWalEntries } from './wal-entries.ts';
import type { Manifest } from './manifest.ts';
import { TableMerge } from './table-merge.ts';

/** The most table files that a reader accepts. It keeps them all open, and must leave file descriptors for clients. */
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
 * Opens iterators over the files of a running engine. They see every write that resolved before the call, and a prefix
 * of the later writes. Buffers are reused, so page N of the results is valid only until page N + 2 is requested.
 * Rejects if the files are corrupt or change too often.
 */
export async function openLiveFiles(options: LiveFilesOptions): Promise<readonly TableMerge[]> {
  const folder = new EngineFolder(options.path);
  let manifest = await folder.readLiveManifest();
  for (let attempt = 0; manifest !== undefined && attempt < ATTEMPTS_MAX; attempt += 1) {
    const readers = await openReaders(folder, manifest, options);
    const now = await folder.readLiveManifest();
    // Retry if the manifest's oldest WAL file changed meanwhile: a memtable flush may have deleted a WAL before it was
    // read.
    if (readers !== undefined && now?.firstWal === manifest.firstWal) return readers;
    await closeAll(readers ?? []);
    manifest = now;
  }
  throw corruptionError(`the files in ${options.path} cannot be read while the engine is running`);
}

/** Returns undefined if the engine has deleted one of the table or WAL files meanwhile. */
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
