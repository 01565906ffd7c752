/** Implements MemberStore on a log and an engine. store-writer.ts orders the writes, and open-member-store.ts opens both. */
import { assert } from '../../common/assert.ts';
import type { Entry, HardState, LogIndex, SnapshotMeta } from '../raft/types.ts';
import type { Revision } from '../state/model/result.ts';
import * as keys from './codec/keys.ts';
import type { Engine, EngineIterator, Pause } from './engine/engine.ts';
import { RangeCleaner } from './engine/range-cleaner.ts';
import { openBackupOf } from './etcd-snapshot/backup.ts';
import { openBackupOfWrites } from './etcd-snapshot/backup-of-writes.ts';
import { isDenied, lostAccess } from './files.ts';
import type { SegmentLog } from './log/segment-log.ts';
import type { AppliedPoint, LoadedMember, MemberStore, NewCluster, SaveBatch, StateInMemory } from './member-store.ts';
import type { BackupReader, SnapshotReader, SnapshotWriter, StateRecords, StoredRevision } from './member-store.ts';
import { ReadGuard } from './read-guard.ts';
import { compactInParts } from './reclaim.ts';
import { EngineSnapshotReader } from './snapshot/snapshot-reader.ts';
import { EngineSnapshotWriter, type StagedSnapshot } from './snapshot/snapshot-writer.ts';
import type { StateHashes } from './state-hash.ts';
import { decodeRevisionRecord, StateScan } from './state-scan.ts';
import { isCorruption, SnapshotError } from './storage-errors.ts';
import type { StoreHost } from './store-host.ts';
import { type Installation, type OpenedStore, StoreWriter } from './store-writer.ts';

export class EngineMemberStore implements MemberStore {
  readonly hashes: StateHashes;
  readonly #engine: Engine;
  readonly #log: SegmentLog;
  readonly #writer: StoreWriter;
  readonly #host: StoreHost;
  /** The highest feature level that this release supports. */
  readonly #knownLevel: number;
  readonly #cleaner: RangeCleaner;
  readonly #guard: ReadGuard;
  /** The data read at startup. `load` returns it and clears this field, so that the log entries can be freed. */
  #unloaded: LoadedMember | undefined;
  /** The generation under which the next copy of the state is stored. It exceeds every generation in use. */
  #nextGeneration: number;
  #receiver: EngineSnapshotWriter | undefined;
  #staged: StagedSnapshot | undefined;
  #closing: Promise<void> | undefined;

  constructor(opened: OpenedStore & { readonly knownLevel: number }, host: StoreHost = {}) {
    const { engine, log, entries, state } = opened;
    this.#engine = engine;
    this.#log = log;
    this.#writer = new StoreWriter(opened, host);
    this.hashes = this.#writer.hashes;
    this.#host = host;
    this.#knownLevel = opened.knownLevel;
    this.#cleaner = new RangeCleaner(engine);
    this.#guard = new ReadGuard(engine);
    this.#nextGeneration = this.#generation + 1;
    const loaded = this.#loaded(entries);
    this.#unloaded = state.divergedIndex === 0 ? loaded : { ...loaded, divergedIndex: state.divergedIndex };
  }

  async load(): Promise<LoadedMember> {
    const loaded = this.#unloaded;
    assert(loaded !== undefined, 'a member store is loaded once');
    // Delete the other generations, which an interrupted transfer or installation of a snapshot has left.
    const state = keys.stateRange(this.#generation);
    await this.#cleaner.clean({ gte: keys.everyStateKey.gte, lt: state.gte });
    await this.#cleaner.clean({ gte: state.lt, lt: keys.everyStateKey.lt });
    this.#unloaded = undefined;
    return loaded;
  }

  save(batch: SaveBatch): Promise<void> {
    assert(this.#unloaded === undefined, 'save before load');
    return this.#writer.save(batch);
  }

  async openState(): Promise<StateRecords> {
    if (!this.#writer.isIdle) await this.#writer.settled();
    const iterator = this.#engine.iterate(keys.stateRange(this.#generation));
    return StateScan.open({ iterator, upTo: Number.MAX_SAFE_INTEGER });
  }

  async readRevisions(revisions: readonly Revision[]): Promise<readonly (StoredRevision | undefined)[]> {
    if (!this.#writer.isIdle) await this.#writer.settled();
    try {
      return await this.#guard.read(() => this.#readRevisions(revisions));
    } catch (error) {
      if (isCorruption(error)) this.#host.onFailure?.(error);
      throw error;
    }
  }

  async #readRevisions(revisions: readonly Revision[]): Promise<readonly (StoredRevision | undefined)[]> {
    const subkeys = revisions.map(keys.revisionSubkey);
    const records = await this.#engine.getMany(subkeys.map((subkey) => keys.stateKey(this.#generation, subkey)));
    return subkeys.map((subkey, i) => {
      const record = records[i];
      return record === undefined ? undefined : decodeRevisionRecord(subkey, record);
    });
  }

  scanRevisions(upTo: number, from?: number, sub = 0): Promise<StateRecords> {
    return this.#guard.read(() => this.#scanRevisions(upTo, from, sub));
  }

  async #scanRevisions(upTo: number, from: number | undefined, sub: number): Promise<StateRecords> {
    if (!this.#writer.isIdle) await this.#writer.settled();
    const bound = Math.min(upTo, Number.MAX_SAFE_INTEGER - 1);
    if (from !== undefined) {
      const iterator = this.#guard.iterate(keys.revisionRange(this.#generation, from, Math.max(bound, from - 1), sub));
      const head = this.#guard.iterate(keys.stateHeadRange(this.#generation));
      return StateScan.open({ iterator, head, from: { main: from, sub }, upTo: bound });
    }
    const iterator = this.#guard.iterate(keys.stateRangeUpTo(this.#generation, bound));
    return StateScan.open({ iterator, upTo: bound });
  }

  openSnapshot(): Promise<SnapshotReader> {
    return this.#guard.read(async () => {
      if (!this.#writer.isIdle) await this.#writer.settled();
      return EngineSnapshotReader.open(this.#clusterId, this.#iterateSnapshot());
    });
  }

  async openBackup(): Promise<BackupReader> {
    if (!this.#writer.isIdle) await this.#writer.settled();
    return openBackupOf(this.#engine, this.#clusterId, () => this.#generation, this.#host);
  }

  openMemoryBackup(state: StateInMemory): Promise<BackupReader> {
    return openBackupOfWrites(state, this.#clusterId);
  }

  isDamaged(): Promise<boolean> {
    return this.#guard.isDamaged();
  }

  #iterateSnapshot(): EngineIterator {
    const iterator = this.#guard.iterate(keys.stateRange(this.#generation));
    const closed = this.#host.snapshotOpened?.();
    return {
      next: (maxEntries) => iterator.next(maxEntries),
      close: () => {
        closed?.();
        return iterator.close();
      },
    };
  }

  async receiveSnapshot(): Promise<SnapshotWriter> {
    assert(this.#unloaded === undefined, 'receiveSnapshot before load');
    await this.#receiver?.abort();
    const target = { engine: this.#engine, clusterId: this.#clusterId, generation: this.#nextGeneration };
    this.#nextGeneration += 1;
    this.#receiver = new EngineSnapshotWriter(
      { ...target, knownLevel: this.#knownLevel, room: this.#host.roomForSnapshot },
      {
        finished: (staged) => {
          this.#staged = staged;
        },
        dropped: (dropped) => {
          if (this.#staged?.generation === dropped) this.#staged = undefined;
          this.#cleaner.cleanLater(keys.stateRange(dropped));
        },
      },
    );
    return this.#receiver;
  }

  async installSnapshot(meta: SnapshotMeta, hardState: HardState): Promise<void> {
    const staged = this.#staged;
    assert(staged !== undefined, 'no finished snapshot to install', { index: meta.index });
    const { applied } = staged;
    assert(applied.index === meta.index && applied.term === meta.term, 'another snapshot waits to be installed', {
      waiting: applied.index,
      index: meta.index,
    });
    assert(meta.index > this.#writer.applied.index, 'a snapshot must not move the applied point back', {
      applied: this.#writer.applied.index,
      index: meta.index,
    });
    await this.#install({ ...staged, hardState });
  }

  async replaceState(loaded: LoadedMember): Promise<LoadedMember> {
    const staged = this.#staged;
    assert(staged !== undefined, 'no finished snapshot to take the state from');
    const { applied } = staged;
    const keptEntries = entriesAfter(applied, loaded);
    const commit = Math.max(loaded.hardState.commit, applied.index);
    // If the snapshot's term is newer than this member's, adopt it with no vote: the member cannot have voted in it.
    const isLater = applied.term > loaded.hardState.term;
    const hardState = isLater ? { term: applied.term, vote: 0n, commit } : { ...loaded.hardState, commit };
    await this.#install({ ...staged, hardState, keptEntries });
    return this.#loaded(keptEntries ?? []);
  }

  async startNewCluster(cluster: NewCluster): Promise<LoadedMember> {
    await this.#writer.startNewCluster(cluster);
    return this.#loaded([]);
  }

  markDiverged(index: LogIndex): Promise<void> {
    return this.#writer.markDiverged(index);
  }

  async allocatedBytes(): Promise<number> {
    return (await this.#engine.allocatedBytes()) + this.#log.bytes;
  }

  async checkFiles(pause: Pause): Promise<void> {
    await this.#engine.checkFiles(pause);
    await this.#log.scrub(pause);
  }

  async findDamage(): Promise<string | undefined> {
    const ofState = await this.#engine.files?.findDamage();
    const ofLog = await this.#log.findDamage().catch((error: unknown) => {
      if (isDenied(error)) return lostAccess(error);
      throw error;
    });
    return ofState?.description ?? ofLog;
  }

  repairLog(): Promise<void> {
    return this.#writer.repairLog();
  }

  async reclaim(): Promise<void> {
    // An engine rejects all writes after a compaction has failed to read a table.
    await this.#guard.assertTablesIntact();
    await this.#writer.flush();
    await compactInParts(this.#engine, keys.revisionRange(this.#generation, 0, this.#writer.applied.revision));
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    await this.#cleaner.stop();
    await this.#writer.close();
    await this.#engine.close();
  }

  get #generation(): number {
    return this.#writer.metadata.generation;
  }

  get #clusterId(): bigint {
    return this.#writer.metadata.clusterId;
  }

  async #install(installation: Installation): Promise<void> {
    this.#receiver?.installed();
    this.#staged = undefined;
    const old = this.#generation;
    await this.#writer.install(installation);
    this.#cleaner.cleanLater(keys.stateRange(old));
  }

  #loaded(entries: readonly Entry[]): LoadedMember {
    const { metadata, hardState } = this.#log.position;
    const { clusterId, memberId, boot, logStart } = metadata;
    return { clusterId, memberId, boot, hardState, logStart, entries, applied: this.#writer.applied };
  }
}

/**
 * Returns this member's log entries that follow a received snapshot. Returns undefined if the log lacks the snapshot's
 * last entry or has another term there, because the later entries were then never committed.
 */
function entriesAfter(
  { index, term }: AppliedPoint,
  { logStart, entries }: LoadedMember,
): readonly Entry[] | undefined {
  const place = index - logStart.index;
  if (place < 0) {
    throw new SnapshotError('TOO_OLD', `the snapshot is at index ${index}, but the log begins after ${logStart.index}`);
  }
  const own = place === 0 ? logStart : entries[place - 1];
  return own?.term === term ? entries.slice(place) : undefined;
}
