/** The folders of a store in its data directory. */
import { existsSync } from 'node:fs';
import { readdir, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { holdsWrites } from '../engine/files/engine-folder.ts';
import { type FolderLock, LOCK_FILE, lockFolder } from '../engine/files/lock-file.ts';
import { databasesIn } from '../engine/rocksdb/state-folder.ts';
import { ifExists } from '../files.ts';
import { diskLogFolder } from '../log/disk-log-folder.ts';
import { holdsLog } from '../log/read-log.ts';
import { OLD_ENGINES } from './identity.ts';

export const LOG_FOLDER = 'raft-log';
export const STATE_FOLDER = 'state-db';
/** The folders with a lock file. Up to 0.11.0, the whole store was in a folder with the name of its engine. */
const ENGINE_FOLDERS = [STATE_FOLDER, ...OLD_ENGINES];
export const STORE_FOLDERS: readonly string[] = [LOG_FOLDER, ...ENGINE_FOLDERS];

export async function holdsStore(directory: string): Promise<boolean> {
  for (const engine of OLD_ENGINES) if (await holdsWrites(join(directory, engine))) return true;
  const databases = await databasesIn(join(directory, STATE_FOLDER));
  return databases.length > 0 || holdsLog(diskLogFolder(join(directory, LOG_FOLDER)));
}

/** Runs `work` while no member of any release can open the directory's store. Rejects with LOCKED if one has it open. */
export async function whileLocked<T>(
  directory: string,
  work: () => Promise<T>,
  folders: readonly string[] = ENGINE_FOLDERS,
): Promise<T> {
  const locks: FolderLock[] = [];
  try {
    for (const folder of folders.map((name) => join(directory, name)))
      if (existsSync(join(folder, LOCK_FILE))) locks.push(await lockFolder(folder));
    return await work();
  } finally {
    for (const lock of locks) lock.release();
  }
}

export function refuseLocked(directory: string, folders?: readonly string[]): Promise<void> {
  return whileLocked(directory, async () => undefined, folders);
}

/** Deletes the folders' content. A folder itself stays if it is a mount point or a link. */
export async function deleteFolders(directory: string, folders: readonly string[] = STORE_FOLDERS): Promise<void> {
  for (const folder of folders.map((name) => join(directory, name))) {
    for (const name of (await ifExists(readdir(folder))) ?? [])
      await rm(join(folder, name), { recursive: true, force: true });
    await rmdir(folder).catch(() => undefined);
  }
}
