/**
 * Creates the data directory of a new cluster's first member from a backup. The identity file has the phase `restoring`
 * until everything is durable, so that no member starts from a partial restore.
 */
import type { MemberRecord, StateWrite } from '../state/model/result.ts';
import { recoveryMarkWrites } from '../state/recovery-mark.ts';
import { appliedOp, stateOp } from '../storage/codec/record-ops.ts';
import { type Engine, EngineError } from '../storage/engine/engine.ts';
import type { BoltReader } from '../storage/etcd-snapshot/bolt-reader.ts';
import { type RestoredState, type RestoreOptions, restoreState } from '../storage/etcd-snapshot/restored-state.ts';
import { SEEDED_LOG_START, FIRST_GENERATION, firstLog, memberWrite } from '../storage/first-state.ts';
import {
  hexId,
  type IdentityFile,
  type MemberIdentity,
  type PendingRestore,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from '../storage/data-dir/identity.ts';
import { DataDirectoryError } from '../storage/storage-errors.ts';
import { clusterOp } from '../storage/state-cluster.ts';
import { startLog, type StoreDisk } from '../storage/store-disk.ts';
import { restoreGrant } from './restored-locks.ts';

/** The lowest feature level of a restored cluster. It covers the members and users of any backup, also of etcd's. */
const RESTORED_LEVEL_MIN = 4;

export interface RestoreMemberOptions extends Omit<RestoreOptions, 'startIndex' | 'restoreGrant' | 'isImport'> {
  readonly backup: BoltReader;
  /** Returns the store of the data directory, unopened. */
  readonly newDisk: () => StoreDisk;
  /** Rejects with EngineError LOCKED while a member or another restore uses the data directory. */
  readonly refuseLocked: () => Promise<void>;
  readonly identityFile: IdentityFile;
  /** The ids of the new cluster and its first member. */
  readonly identity: MemberIdentity;
  /** The restored member, and the former members that will rejoin with empty data directories. */
  readonly members: readonly MemberRecord[];
  /** Deletes the store's files, including those left by a failed attempt. */
  readonly clear: () => Promise<void>;
  /** The record for the first start, which founds or joins the restored cluster. */
  readonly pendingRestore: PendingRestore;
  /** Receives each record that is restored. */
  readonly onWrite?: (write: StateWrite) => void;
  /** Checks the restored data in the reopened engine. If it rejects, the restore fails. */
  readonly verify?: ((engine: Engine) => Promise<void>) | undefined;
}

/**
 * Runs the restore. Rejects with BackupError, DataDirectoryError or EngineError; after a partial write, no member can
 * start there until a restore succeeds.
 */
export async function restoreMember(options: RestoreMemberOptions): Promise<RestoredState> {
  const { newDisk, identity, clear, pendingRestore, verify } = options;
  const begun = await beginRestore(options);
  let restored: RestoredState;
  try {
    const disk = newDisk();
    restored = await withEngine(disk.engine, false, () => restoreInto(disk, options));
    if (verify !== undefined) await withEngine(newDisk().engine, true, verify);
  } catch (error: unknown) {
    if (!isLocked(error)) await clear();
    throw error;
  }
  const bootstrapDisks = new Map([[identity.memberId, pendingRestore.restoreId]]);
  await finishRestore(options, { ...begun, bootstrapDisks, phase: 'ready', pendingRestore });
  return restored;
}

async function beginRestore({
  refuseLocked,
  identityFile,
  identity,
  clear,
}: RestoreMemberOptions): Promise<StoredIdentity> {
  const stored = await readIdentity(identityFile);
  if (stored !== undefined && stored.phase !== 'restoring') {
    // `--replace` is no remedy for a pending restore: it refuses to run while a peer runs or waits.
    const { pendingRestore: pending } = stored;
    const message =
      pending === undefined || pending.others.length === 0 || pending.waitsFor === 'none'
        ? `the data directory belongs to member ${hexId(stored.memberId)}: use an empty directory, or --replace`
        : 'the data directory holds an earlier restore that has never served: stop the member and empty the directory';
    throw new DataDirectoryError('IN_USE', message);
  }
  await refuseLocked();
  const begun = {
    ...identity,
    bootstrapDisks: new Map(),
    isAlone: false,
    phase: 'restoring',
  } as const;
  await writeIdentity(identityFile, begun);
  await clear();
  return begun;
}

async function finishRestore({ identityFile }: RestoreMemberOptions, finished: StoredIdentity): Promise<void> {
  if ((await readIdentity(identityFile))?.memberId !== finished.memberId) {
    const message = 'another restore ran in the data directory at the same time: run the restore again';
    throw new DataDirectoryError('IN_USE', message);
  }
  await writeIdentity(identityFile, finished);
}

async function withEngine<T>(engine: Engine, isReadOnly: boolean, work: (engine: Engine) => Promise<T>): Promise<T> {
  await engine.open({ isReadOnly });
  try {
    return await work(engine);
  } finally {
    await engine.close();
  }
}

function isLocked(error: unknown): boolean {
  return error instanceof EngineError && error.code === 'LOCKED';
}

async function restoreInto(disk: StoreDisk, options: RestoreMemberOptions): Promise<RestoredState> {
  const { engine } = disk;
  const { backup, identity, members, onWrite } = options;
  const startIndex = SEEDED_LOG_START.index;
  const { isImport } = options.pendingRestore;
  const restored = await restoreState(backup, { ...options, startIndex, restoreGrant, isImport }, (writes) => {
    if (onWrite !== undefined) for (const write of writes) onWrite(write);
    return engine.write(writes.map((write) => stateOp(FIRST_GENERATION, write)));
  });
  const conf = { voters: [identity.memberId], learners: [] };
  const level = Math.max(restored.level, RESTORED_LEVEL_MIN);
  const applied = { ...SEEDED_LOG_START, conf, revision: restored.revision, level };
  const head = [...members.map(memberWrite), ...recoveryMarkWrites(restored.recoveryRevision)];
  const { compactedRevision } = restored;
  if (compactedRevision > 0) head.push({ kind: 'compacted', revision: compactedRevision });
  // These keys sort before the key history. A table file with both would overlap the other table files, and the engine
  // would compact them all at the first start.
  await engine.flush();
  await engine.write([
    clusterOp(identity.clusterId),
    appliedOp(FIRST_GENERATION, applied),
    ...head.map((write) => stateOp(FIRST_GENERATION, write)),
  ]);
  await engine.flush();
  await startLog(disk, firstLog(identity, applied));
  return restored;
}
