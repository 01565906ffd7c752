/**
 * Converts the store of a release up to 0.11.0 into a log and a state. The steps, and the effect of a crash after each:
 *
 *   old files verified        nothing has changed
 *   copy written, compared    the next start deletes the copy and begins again. 0.11.0 still opens the directory
 *   identity.json replaced    the directory is converted, and the next start deletes the old folder
 *   old folder deleted
 */
import { readdir, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../lib/quorate-error.ts';
import type { Entry } from '../../raft/types.ts';
import { STATE_SUBKEY_START, stateRange, stateSubkey } from '../codec/keys.ts';
import { checksumMismatch, isIntact } from '../codec/record.ts';
import {
  type IdentityFile,
  type OldEngine,
  readIdentity,
  type StoredIdentity,
  updateIdentity,
  writeIdentity,
} from '../data-dir/identity.ts';
import { deleteFolders, LOG_FOLDER, refuseLocked, STATE_FOLDER } from '../data-dir/store-folders.ts';
import { asEngineError, EngineError, type EngineOp, type Pair, type Pause } from '../engine/engine.ts';
import { holdsWrites } from '../engine/files/engine-folder.ts';
import { LOCK_FILE, lockFolder } from '../engine/files/lock-file.ts';
import { inSlices } from '../engine/slices.ts';
import { directoryBytes, ifExists, syncDirectoryEntries } from '../files.ts';
import { type LogContent, readLog } from '../log/read-log.ts';
import { SEGMENT_SIZES, SegmentLog } from '../log/segment-log.ts';
import { clusterOp } from '../state-cluster.ts';
import { isCorruption } from '../storage-errors.ts';
import { startLog, type StoreDisk } from '../store-disk.ts';
import { checkStore, checkVersion, emptiedError, type StoreOwner } from '../stored-state.ts';
import { readOldLog, readOldMetadata } from './old-log.ts';
import { OldStore } from './old-store.ts';

export interface Conversion {
  readonly directory: string;
  readonly identityFile: IdentityFile;
  readonly owner: StoreOwner;
  /** Returns the directory's new store, unopened. */
  readonly newDisk: () => StoreDisk;
  /** Awaited after each slice of work, with the records of the state that the step has handled. It may abort by rejecting. */
  readonly onProgress: (step: 'verifying' | 'copying' | 'comparing', records: number) => Promise<void>;
}

/** A verified old store, and the Raft log in it. */
interface Source {
  readonly old: OldStore;
  readonly log: LogContent;
}

const NEW_FOLDERS = [LOG_FOLDER, STATE_FOLDER];

/**
 * Converts the directory if it is an old one. The old store stays unchanged until identity.json is replaced. Only damage in
 * the old files is reported as corruption. Rejects with EngineError LOCKED while a member uses the directory.
 */
export async function convertStore(conversion: Conversion): Promise<void> {
  const { directory, identityFile } = conversion;
  const engine = oldFolderOf(await readIdentity(identityFile));
  if (engine === undefined) return;
  const folder = join(directory, engine);
  // A member that has not stored its first state yet has no folder.
  const lock = await ifExists(lockFolder(folder));
  try {
    // Another process may have converted the directory, or changed its identity, before this one had the lock.
    const identity = await readIdentity(identityFile);
    if (identity === undefined || oldFolderOf(identity) !== engine) return;
    if (identity.oldEngine !== undefined) await switchStore(conversion, identity, engine);
    // An earlier start may have ended between replacing the identity file and syncing its name.
    await syncDirectoryEntries(directory);
    // A starting member of 0.11.0 may have read the old identity. It must not find data once the lock is released.
    for (const name of (await ifExists(readdir(folder))) ?? [])
      if (name !== LOCK_FILE) await rm(join(folder, name), { recursive: true, force: true });
  } finally {
    lock?.release();
  }
  await deleteFolders(directory, [engine]);
  await syncDirectoryEntries(directory);
  await updateIdentity(identityFile, { convertedFrom: undefined });
}

/** Returns the folder that is yet to be converted or deleted. That of an unfinished restore is left to the next restore. */
function oldFolderOf(identity: StoredIdentity | undefined): OldEngine | undefined {
  return identity?.phase === 'restoring' ? undefined : (identity?.oldEngine ?? identity?.convertedFrom);
}

/** Writes and compares the copy, and then replaces the identity file. */
async function switchStore(conversion: Conversion, identity: StoredIdentity, engine: OldEngine): Promise<void> {
  const { directory, identityFile } = conversion;
  // In an earlier phase, the member has acknowledged nothing, and its first boot begins again.
  const source = identity.phase === 'ready' ? await verifyOld(conversion, identity, engine) : undefined;
  await refuseLocked(directory, [STATE_FOLDER]);
  await deleteFolders(directory, NEW_FOLDERS);
  try {
    if (source !== undefined) {
      await writeCopy(source, conversion);
      await inNewStore(compareCopy(source, conversion));
    }
    await writeIdentity(identityFile, { ...identity, oldEngine: undefined, convertedFrom: engine });
  } catch (error: unknown) {
    // The write can fail after it has replaced the file. The copy is then the member's store.
    if ((await readIdentity(identityFile))?.oldEngine === undefined) throw error;
    await deleteFolders(directory, NEW_FOLDERS);
    if (source === undefined || !(error instanceof Error) || asEngineError(error).code !== 'NO_SPACE') throw error;
    throw await spaceError(join(directory, engine), source.log, error);
  }
}

async function verifyOld(conversion: Conversion, identity: StoredIdentity, engine: OldEngine): Promise<Source> {
  const { directory, owner, onProgress } = conversion;
  if (!(await holdsWrites(join(directory, engine)))) throw emptiedError(identity);
  const pause: Pause = () => onProgress('verifying', 0);
  await pause();
  const old = await OldStore.open(directory, engine, pause);
  const log = await readOldLog(old, await readOldMetadata(old, (version) => checkVersion(version, owner)), pause);
  const { clusterId } = log.metadata;
  const { state } = await checkStore(log, old, identity, owner, async () => ({ clusterId, forcedFrom: clusterId }));
  const commit = Math.max(log.hardState.commit, state.applied.index);
  return { old, log: { ...log, hardState: { ...log.hardState, commit } } };
}

async function writeCopy({ old, log }: Source, { newDisk, onProgress }: Conversion): Promise<void> {
  const disk = newDisk();
  const { engine } = disk;
  try {
    await inNewStore(engine.open());
    await inNewStore(engine.write([clusterOp(log.metadata.clusterId)]));
    let records = 0;
    for await (const pairs of old.pages(stateRange(log.metadata.generation))) {
      await inNewStore(engine.write(pairs.map(checkedPut)));
      records += pairs.length;
      await onProgress('copying', records);
    }
    await inNewStore(engine.flush());
    await inNewStore(writeLog(disk, log, () => onProgress('copying', records)));
  } finally {
    await engine.close();
  }
}

function checkedPut([key, value]: Pair): EngineOp {
  if (isIntact(key, value, STATE_SUBKEY_START)) return { type: 'put', key, value };
  throw checksumMismatch(`the state record ${stateSubkey(key).toString('hex')}`);
}

async function writeLog(disk: StoreDisk, { metadata, hardState, entries }: LogContent, pause: Pause): Promise<void> {
  await startLog(disk, { metadata, hardState: { ...hardState, commit: metadata.logStart.index } });
  const log = await SegmentLog.open(disk.logFolder, await readLog(disk.logFolder), disk.segmentSizes);
  try {
    let slice: readonly Entry[] = [];
    const append = (): Promise<void> => log.append({ entries: slice }).then(pause);
    await inSlices(entries, bytesOfEntry, (next) => (slice = next), append);
    await log.append({ metadata, hardState });
  } finally {
    await log.close();
  }
}

/** Opens the copy as a start would, and compares all of it with the old store. */
async function compareCopy({ old, log }: Source, { newDisk, onProgress }: Conversion): Promise<void> {
  const { engine, logFolder } = newDisk();
  await engine.open({ isReadOnly: true });
  try {
    const { metadata, hardState, entries } = await readLog(logFolder);
    const isSameHead = isDeepStrictEqual([metadata, hardState], [log.metadata, log.hardState]);
    if (!isSameHead || entries.length !== log.entries.length) throw differs('the metadata');
    let place = 0;
    const compare = (slice: readonly Entry[]): void => {
      for (const entry of slice)
        if (!isDeepStrictEqual(entry, log.entries[place++])) throw differs(`entry ${entry.index}`);
    };
    await inSlices(entries, bytesOfEntry, compare, () => onProgress('comparing', 0));
    const range = stateRange(metadata.generation);
    const copy = engine.iterate(range);
    let records = 0;
    for await (const pairs of old.pages(range)) {
      for (let compared = 0; compared < pairs.length;) {
        const copied = await copy.next(pairs.length - compared);
        if (copied.length === 0 || !copied.every((pair) => isSamePair(pair, pairs[compared++])))
          throw differs('the state');
      }
      records += pairs.length;
      await onProgress('comparing', records);
    }
    if ((await copy.next(1)).length > 0) throw differs('the state');
  } finally {
    await engine.close();
  }
}

function bytesOfEntry({ data }: Entry): number {
  return data.length;
}

function isSamePair([key, value]: Pair, other: Pair | undefined): boolean {
  return other !== undefined && key.equals(other[0]) && value.equals(other[1]);
}

function differs(what: string): EngineError {
  return new EngineError('IO', `the converted store differs from the old one in ${what}`);
}

/** A member may replace corrupt data by itself, which a faulty copy of intact data must not cause. */
async function inNewStore(work: Promise<void>): Promise<void> {
  await work.catch((cause: unknown) => {
    if (!isCorruption(cause)) throw cause;
    throw new EngineError('IO', `the converted store is unusable, and the old one is unchanged: ${cause.message}`, {
      cause,
    });
  });
}

/** The new tables take about the space of the old files. The new log is not compressed, and its segments are preallocated. */
async function spaceError(oldFolder: string, { entries }: LogContent, cause: Error): Promise<EngineError> {
  const { bavail, bsize } = await statfs(oldFolder);
  const logBytes = entries.reduce((sum, entry) => sum + bytesOfEntry(entry), 4 * SEGMENT_SIZES.segmentBytes);
  const neededBytes = (await directoryBytes(oldFolder)) + logBytes;
  const mib = (bytes: number): number => Math.ceil(bytes / 2 ** 20);
  const message = `converting the data directory needs about ${mib(neededBytes)} MiB of free space, and ${mib(bavail * bsize)} MiB \
are free. The old store is unchanged (${messageOf(cause)})`;
  return new EngineError('NO_SPACE', message, { cause });
}
