/**
 * Implements `quorate restore --replace`: restores into a sibling of the data directory, and then swaps the contents.
 * The data directory itself is never renamed, because a member would start empty if it were missing. During the swap,
 * its identity file has the phase `restoring`, which no member starts from.
 */
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readdir, realpath, rename, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ServerConfig } from '../config/config.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { chooseEngine, createEngine, thisHost } from '../storage/choose-engine.ts';
import { encodeNumber } from '../storage/codec/codec.ts';
import { metaKey } from '../storage/codec/keys.ts';
import { frameRecord } from '../storage/codec/record.ts';
import {
  ENGINES_ON_DISK,
  IDENTITY_FILE,
  identityFileIn,
  openDataDirectory,
} from '../storage/data-dir/data-directory.ts';
import { readIdentity, type StoredIdentity, writeIdentity } from '../storage/data-dir/identity.ts';
import { type Engine, EngineError, type EngineName } from '../storage/engine/engine.ts';
import { ifExists, syncDirectoryEntries, syncFolder } from '../storage/files.ts';
import { DataDirectoryError, type DataDirectoryErrorCode } from '../storage/storage-errors.ts';

/** Errors of a directory that holds data without a usable identity file. Such a directory can be replaced. */
const CORRUPT: readonly DataDirectoryErrorCode[] = ['IDENTITY_MISSING', 'IDENTITY_UNREADABLE', 'FORMAT_UNKNOWN'];

/** The identity of a directory that waits for restored data. Only its phase has an effect. */
const UNFINISHED: Omit<StoredIdentity, 'engine'> = {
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
  { dataDir, storageEngine }: Pick<ServerConfig, 'dataDir' | 'storageEngine'>,
  restoreInto: (directory: string) => Promise<T>,
): Promise<Replaced<T>> {
  const { engine } = chooseEngine(storageEngine, undefined, thisHost());
  const phase = await phaseOf(dataDir);
  const path = await realpath(dataDir);
  const staging = `${path}.restoring`;
  const former = `${path}.before-restore`;
  const holdsData = phase === 'ready' || phase === 'corrupt';
  await whileLocked(path, async () => (holdsData ? undefined : markUnfinished(path, engine)));
  await createStaging(path, staging);
  try {
    const result = await restoreInto(staging);
    let isDisposable = false;
    // A member may have started during the restore, so check the locks and the phase again.
    await whileLocked(path, async (engines) => {
      // Without these checks, a second run after an interrupted or a finished swap would delete the former data.
      if ((await phaseOf(path)) === 'restoring') return;
      isDisposable = existsSync(former) && (await isUnusedRestore(engines));
      await (isDisposable ? markUnfinished(path, engine) : beginSwap(path, former, engine));
    });
    if (isDisposable) await removeEngines(path);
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

function markUnfinished(path: string, engine: EngineName): Promise<void> {
  return writeIdentity(identityFileIn(path), { ...UNFINISHED, engine });
}

/** Runs `work` while holding the locks of the directory's engines. Corrupt engine files are no obstacle. */
async function whileLocked(path: string, work: (engines: readonly Engine[]) => Promise<void>): Promise<void> {
  const engines: Engine[] = ENGINES_ON_DISK.filter((name) => existsSync(join(path, name))).map((name) =>
    createEngine(chooseEngine(name, name, thisHost()).engine, join(path, name)),
  );
  try {
    for (const engine of engines) {
      await engine.open().catch((error: unknown) => {
        if (error instanceof EngineError && error.code === 'LOCKED') throw error;
      });
    }
    await work(engines);
  } finally {
    for (const engine of engines) await engine.close();
  }
}

/** Whether the data is the result of a restore from which no member has started. Unreadable data counts as used. */
async function isUnusedRestore(engines: readonly Engine[]): Promise<boolean> {
  const zero = frameRecord(metaKey.boot, encodeNumber(0));
  const boots = await Promise.allSettled(engines.map(async (engine) => engine.get(metaKey.boot)));
  return boots.length > 0 && boots.every((boot) => boot.status === 'fulfilled' && boot.value?.equals(zero) === true);
}

/** Creates the directory inside `path` and moves it to `staging`, which proves that the swap can rename files. */
async function createStaging(path: string, staging: string): Promise<void> {
  await whileLocked(staging, async () => undefined);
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
async function beginSwap(path: string, former: string, engine: EngineName): Promise<void> {
  await rm(former, { recursive: true, force: true });
  await mkdir(former, { mode: 0o700 });
  await ifExists(copyFile(join(path, IDENTITY_FILE), join(former, IDENTITY_FILE)));
  await syncFolder(former);
  await syncDirectoryEntries(dirname(former));
  await markUnfinished(path, engine);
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
  // Any engine files that remain were left by an unfinished restore.
  await removeEngines(path);
}

async function removeEngines(path: string): Promise<void> {
  for (const name of ENGINES_ON_DISK) await rm(join(path, name), { recursive: true, force: true });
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
