/**
 * Opens a member's store: verifies that the data directory belongs to this member, initializes it on the first boot, and
 * increments the boot count. A directory that does not match is rejected and left unchanged. The later scan of the state
 * verifies the blocks of its tables.
 *
 * The steps of the first boot, and the effect of a crash after each:
 *   identity `creating`       nothing was acknowledged, so the next start initializes again
 *   initial state, flushed    the same
 *   log                       the next start finds the store complete and continues
 *   identity `ready`          from now on, an empty store means data loss
 */
import { FEATURE_LEVEL } from '../lib/feature-level.ts';
import type { ConfState } from '../raft/types.ts';
import type { MemberInfo } from '../state/model/result.ts';
import { everyKey } from './codec/keys.ts';
import { appliedOp, stateOp } from './codec/record-ops.ts';
import { FIRST_NUMBER } from './data-dir/bootstrap-disks.ts';
import {
  forcedIdentity,
  type IdentityFile,
  identityMissing,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from './data-dir/identity.ts';
import { type Engine, EngineError } from './engine/engine.ts';
import { RangeCleaner } from './engine/range-cleaner.ts';
import { EngineMemberStore } from './engine-member-store.ts';
import { FIRST_GENERATION, firstLog, memberWrite, SEEDED_LOG_START, seedCounters } from './first-state.ts';
import { type Migration, MIGRATIONS } from './formats.ts';
import { hasGrown, holdsLog, readLog } from './log/read-log.ts';
import { deleteLog, SegmentLog } from './log/segment-log.ts';
import type { MemberStore } from './member-store.ts';
import { clusterOp } from './state-cluster.ts';
import { startLog, type StoreDisk } from './store-disk.ts';
import type { StoreHost } from './store-host.ts';
import { checkStore, emptiedError, type StoreOwner } from './stored-state.ts';

export interface OpenMemberStoreOptions extends StoreDisk, StoreOwner, StoreHost {
  readonly identityFile: IdentityFile;
  /** The initial configuration and members. Only the first boot uses them. */
  readonly bootstrap: MemberBootstrap;
}

export interface MemberBootstrap {
  /** The initial Raft configuration. Empty for a member that joins an existing cluster. */
  readonly conf: ConfState;
  readonly members: readonly MemberInfo[];
  /** The start of a new store's counters, such as fencing tokens. Default: 1. */
  readonly firstNumber?: number;
  /** At most `firstNumber`, which is the default. Lower revisions count as compacted. */
  readonly firstRevision?: number;
}

/** The fields of the identity file that the first boot keeps. */
type Origin = Pick<StoredIdentity, 'bootstrapDisks' | 'guard' | 'isAlone'>;

/** Rejects with DataDirectoryError, StorageCorruptionError or EngineError, and then leaves the engine closed. */
export async function openMemberStore(options: OpenMemberStoreOptions): Promise<MemberStore> {
  const { engine, logFolder, segmentSizes, identityFile, knownLevel = FEATURE_LEVEL } = options;
  const file = await readIdentity(identityFile);
  // A writable RocksDB deletes the tables that a damaged manifest lacks, so the checks come first.
  await engine.open({ isReadOnly: true });
  let log: SegmentLog | undefined;
  try {
    const origin: Origin = { bootstrapDisks: file?.bootstrapDisks ?? new Map(), guard: file?.guard, isAlone: false };
    if (await isFirstBoot(options, file)) await firstBoot(options, origin, file?.phase === 'joining');
    const stored = await readLog(logFolder);
    const { state, forced } = await checkStore(stored, engine, file, options);
    await engine.enableWrites();
    // Only a member whose lock files were deleted can still have been running. It stops when the engine becomes writable.
    if (await hasGrown(logFolder, stored)) throw new EngineError('LOCKED', `${logFolder.path} was written meanwhile`);
    log = await SegmentLog.open(logFolder, stored, segmentSizes);
    if (forced !== undefined) await log.append({ ...forced, discardsEntries: true });
    await migrate(engine, log, options.migrations ?? MIGRATIONS);
    const { metadata, hardState } = log.position;
    await log.append({
      metadata: { ...metadata, boot: metadata.boot + 1 },
      // A power failure can lose the commit index, and keep the state that a later flush has written.
      hardState: { ...hardState, commit: Math.max(hardState.commit, state.applied.index) },
    });
    const { clusterId, memberId } = metadata;
    if (file?.phase !== 'ready') await writeIdentity(identityFile, { clusterId, memberId, phase: 'ready', ...origin });
    else if (file.clusterId !== clusterId) await writeIdentity(identityFile, forcedIdentity(file, clusterId));
    return new EngineMemberStore({ engine, log, entries: (forced ?? stored).entries, state, knownLevel }, options);
  } catch (error: unknown) {
    await log?.close().catch(() => undefined);
    await engine.close();
    throw error;
  }
}

async function isFirstBoot({ engine, logFolder }: StoreDisk, file: StoredIdentity | undefined): Promise<boolean> {
  const hasState = !(await isEngineEmpty(engine));
  const hasLog = await holdsLog(logFolder);
  if (file === undefined && (hasState || hasLog)) throw identityMissing('the store');
  if (file?.phase !== 'ready') return !hasState || !hasLog;
  if (!hasState) throw emptiedError(file);
  return false;
}

async function isEngineEmpty(engine: Engine): Promise<boolean> {
  const iterator = engine.iterate(everyKey);
  try {
    return (await iterator.next(1)).length === 0;
  } finally {
    await iterator.close();
  }
}

async function firstBoot(options: OpenMemberStoreOptions, origin: Origin, isJoining: boolean): Promise<void> {
  const { engine, logFolder, identityFile, identity, bootstrap } = options;
  // Only the identity `joining` names the cluster to join. Without it, a restart could bootstrap an empty cluster.
  if (!isJoining) await writeIdentity(identityFile, { ...identity, phase: 'creating', ...origin });
  const { conf, members, firstNumber = FIRST_NUMBER, firstRevision = firstNumber } = bootstrap;
  const isSeeded = firstNumber > FIRST_NUMBER;
  const applied = { ...(isSeeded ? SEEDED_LOG_START : { index: 0, term: 0 }), conf, revision: firstRevision, level: 0 };
  const writes = [...members.map(memberWrite), ...(isSeeded ? seedCounters(firstNumber, firstRevision) : [])];
  await engine.enableWrites();
  await deleteLog(logFolder);
  await new RangeCleaner(engine).clean(everyKey);
  await engine.write([
    clusterOp(identity.clusterId),
    appliedOp(FIRST_GENERATION, applied),
    ...writes.map((write) => stateOp(FIRST_GENERATION, write)),
  ]);
  await engine.flush();
  await startLog(options, firstLog(identity, applied));
}

/** Runs the pending format migrations, except those that need a higher feature level than the stored one. */
async function migrate(engine: Engine, log: SegmentLog, migrations: readonly Migration[]): Promise<void> {
  for (const { to, level, run } of migrations) {
    const { metadata } = log.position;
    if (to !== metadata.format + 1 || level > metadata.level) continue;
    await run(engine);
    await engine.flush();
    await log.append({ metadata: { ...metadata, format: to } });
  }
}
