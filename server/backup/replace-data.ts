/**
 * Implements `quorate restore --replace`: restores into a sibling of the data directory, and then swaps the contents.
 * The data directory itself is never renamed, because a member would start empty if it were missing. During the swap,
 * its identity file has the phase `restoring`, which no member starts from.
 */
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readdir, realpath, rename, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf } from '../lib/quorate-error.ts';
import { readOldMetadata } from '../storage/conversion/old-log.ts';
import { OldStore } from '../storage/conversion/old-store.ts';
import { IDENTITY_FILE, identityFileIn, openDataDirectory } from '../storage/data-dir/data-directory.ts';
import { readIdentity, type StoredIdentity, writeIdentity } from '../storage/data-dir/identity.ts';
import { LOG_FOLDER, refuseLocked, STORE_FOLDERS, whileLocked } from '../storage/data-dir/store-folders.ts';
import { ifExists, syncDirectoryEntries, syncFolder } from '../storage/files.ts';
import { diskLogFolder } from '../storage/log/disk-log-folder.ts';
import { readLog } from '../storage/log/read-log.ts';
import { DataDirectoryError, type DataDirectoryErrorCode } from '../storage/storage-errors.ts';

/** Errors of a directory that holds data without a usable identity file. Such a directory can be replaced. */
const CORRUPT: readonly DataDirectoryErrorCode[] = ['IDENTITY_MISSING', 'IDENTITY_UNREADABLE', 'FORMAT_UNKNOWN'];

/** The identity of a directory that waits for restored data. Only its phase has an effect. */
const UNFINISHED: StoredIdentity = {
  clusterId: 0n,
  memberId: 0n,
  phase: 'restoring',
  bootstrapDisks: new Map(),
  isAlone: false,
};

export interface Replaced<T> {
  readonly result: T;
  /** The directory that holds the former data, or undefined if there is none. */
  readonly formerData: string | undefined;
}

/**
 * Calls `restoreInto` with an empty directory, and replaces the contents of `dataDir` with the result. If that call
 * fails, existing data stays in place, and a directory without data is marked so that no member starts from it.
 * Rejects with EngineError LOCKED if a member or another restore uses the directory.
 */
export async function replaceData<T>(
  dataDir: string,
  restoreInto: (directory: string) => Promise<T>,
): Promise<Replaced<T>> {
  const phase = await phaseOf(dataDir);
  const path = await realpath(dataDir);
  const staging = `${path}.restoring`;
  const former = `${path}.before-restore`;
  const holdsData = phase === 'ready' || phase === 'corrupt';
  await whileLocked(path, async () => (holdsData ? undefined : markUnfinished(path)));
  await createStaging(path, staging);
  try {
    const result = await restoreInto(staging);
    let isDisposable = false;
    // A member may have started during the restore, so check the locks and the phase again.
    await whileLocked(path, async () => {
      // Without these checks, a second run after an interrupted or a finished swap would delete the former data.
      if ((await phaseOf(path)) === 'restoring') return;
      isDisposable = existsSync(former) && (await isUnusedRestore(path));
      await (isDisposable ? markUnfinished(path) : beginSwap(path, former));
    });
    if (isDisposable) await removeStore(path);
    await moveOut(path, former);
    await moveIn(staging, path);
    return { result, formerData: existsSync(former) ? former : undefined };
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

/** Creates the data directory if necessary, and returns how far it is initialized. */
async function phaseOf(dataDir: string): Promise<StoredIdentity['phase'] | 'corrupt' | undefined> {
  try {
    return (await readIdentity((await openDataDirectory(dataDir)).identityFile))?.phase;
  } catch (error: unknown) {
    if (error instanceof DataDirectoryError && CORRUPT.includes(error.code)) return 'corrupt';
    throw error;
  }
}

function markUnfinished(path: string): Promise<void> {
  return writeIdentity(identityFileIn(path), UNFINISHED);
}

/** Whether the data is the result of a restore from which no member has started. Unreadable data counts as used. */
async function isUnusedRestore(path: string): Promise<boolean> {
  try {
    const engine = (await readIdentity(identityFileIn(path)))?.oldEngine;
    if (engine !== undefined) return (await readOldMetadata(await OldStore.open(path, engine))).boot === 0;
    return (await readLog(diskLogFolder(join(path, LOG_FOLDER)))).metadata.boot === 0;
  } catch {
    return false;
  }
}

/** Creates the directory inside `path` and moves it to `staging`, which proves that the swap can rename files. */
async function createStaging(path: string, staging: string): Promise<void> {
  await refuseLocked(staging);
  await rm(staging, { recursive: true, force: true });
  const inside = join(path, '.restoring');
  await mkdir(inside, { recursive: true, mode: 0o700 });
  try {
    await rename(inside, staging);
  } catch (error: unknown) {
    await rmdir(inside);
    const message = `--replace needs a data directory whose parent is writable and on the same volume: ${messageOf(error)}`;
    throw new DataDirectoryError('PERMISSIONS', message, { cause: error });
  }
}

/** Replaces `former` with a directory that holds a copy of the identity file, and then overwrites the original. */
async function beginSwap(path: string, former: string): Promise<void> {
  await rm(former, { recursive: true, force: true });
  await mkdir(former, { mode: 0o700 });
  await ifExists(copyFile(join(path, IDENTITY_FILE), join(former, IDENTITY_FILE)));
  await syncFolder(former);
  await syncDirectoryEntries(dirname(former));
  await markUnfinished(path);
}

/** Moves everything but the identity file to `former`, without overwriting what an interrupted swap has moved there. */
async function moveOut(path: string, former: string): Promise<void> {
  const names = (await listDataFiles(path)).filter((name) => !existsSync(join(former, name)));
  if (names.length > 0) {
    await mkdir(former, { recursive: true, mode: 0o700 });
    for (const name of names) await rename(join(path, name), join(former, name));
    await syncDirectoryEntries(former);
    await syncDirectoryEntries(dirname(former));
  }
  // Any files of a store that remain were left by an unfinished restore.
  await removeStore(path);
}

async function removeStore(path: string): Promise<void> {
  for (const name of STORE_FOLDERS) await rm(join(path, name), { recursive: true, force: true });
}

/** Moves the restored data into place. The identity file goes last, because it allows a member to start. */
async function moveIn(staging: string, path: string): Promise<void> {
  for (const name of [...(await listDataFiles(staging)), IDENTITY_FILE]) {
    await rename(join(staging, name), join(path, name));
    await syncDirectoryEntries(path);
  }
}

/** Lists a directory without the identity file and its temporary copies. */
async function listDataFiles(path: string): Promise<readonly string[]> {
  return (await readdir(path)).filter((name) => !name.startsWith(IDENTITY_FILE));
}
