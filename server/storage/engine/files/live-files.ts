/**
 * Reads an engine that another thread has open, from its files: its tables, and its log for what is in none of them yet. The engine goes on
 * meanwhile, makes new files and deletes old ones.
 */
import { ifThere } from '../../files.js';
import type { KeyRange } from '../engine.js';
import { damagedFiles } from './corruption.js';
import { EngineFolder } from './engine-folder.js';
import { LogEntries, readLogEntries } from './wal-entries.js';
import type { Manifest } from './manifest.js';
import { TableMerge } from './table-merge.js';

/** Each reader has all of them open, and clients need descriptors as well. */
const TABLES_MAX = 500;
/** An engine makes a new table after 64 MiB of writes. */
const ATTEMPTS_MAX = 20;

export interface LiveFilesOptions {
  /** The folder of the engine. */
  readonly path: string;
  readonly range: KeyRange;
  /** How many readers of the same moment there shall be. */
  readonly readers: number;
  /** Makes of a stored value the one that was written. */
  readonly loadedValue: (stored: Buffer) => Buffer;
}

/**
 * They hold every write that resolved before the call, and of those since then all up to one of them. Each answer is of use until the second
 * one after it is asked for. Rejects when the files do not read back, or change too fast.
 */
export async function openLiveFiles(options: LiveFilesOptions): Promise<readonly TableMerge[]> {
  const folder = new EngineFolder(options.path);
  let manifest = await folder.readLiveManifest();
  for (let attempt = 0; manifest !== undefined && attempt < ATTEMPTS_MAX; attempt += 1) {
    const readers = await openReaders(folder, manifest, options);
    const now = await folder.readLiveManifest();
    // Else a log may have been deleted before it was read, because a new table holds what was in it.
    if (readers !== undefined && now?.firstLog === manifest.firstLog) return readers;
    await closeAll(readers ?? []);
    manifest = now;
  }
  throw damagedFiles(`the files in ${options.path} cannot be read while the engine works`);
}

/** Undefined when a file is gone by now. */
async function openReaders(
  folder: EngineFolder,
  manifest: Manifest,
  { range, readers, loadedValue }: LiveFilesOptions,
): Promise<readonly TableMerge[] | undefined> {
  const names = await folder.names();
  const tables = folder.placesOf(manifest, names);
  if (tables === undefined) return undefined;
  if (tables.length > TABLES_MAX)
    throw damagedFiles(`${folder.path} has ${tables.length} tables, the limit is ${TABLES_MAX}`);
  const logged = await ifThere(readLogEntries(folder.logsOf(manifest, names), range));
  if (logged === undefined) return undefined;
  const opened: TableMerge[] = [];
  for (let reader = 0; reader < readers; reader += 1) {
    const merge = await TableMerge.open(tables, range, loadedValue, {
      others: [new LogEntries(logged)],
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
