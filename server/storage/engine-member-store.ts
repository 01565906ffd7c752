/**
 * Implements MemberStore on an Engine. It puts records that must change atomically into one batch, and relies on the
 * engine to keep batches in order. open-member-store.ts creates it after validating the data directory.
 *
 * Invariant: logStart.index <= applied.index <= lastIndex, on disk and in memory, after every batch.
 */
import { assert } from '../../common/assert.ts';
import type { Entry, HardState, LogIndex, SnapshotMeta } from '../raft/types.ts';
import type { Revision } from '../state/model/result.ts';
import type { ActiveGeneration } from './codec/codec.ts';
import * as codec from './codec/codec.ts';
import type { Engine, EngineIterator, EngineOp, KeyRange, Pause } from './engine/engine.ts';
import { formatAt, type StoreVersion } from './formats.ts';
import type { MemberIdentity } from './data-dir/identity.ts';
import * as keys from './codec/keys.ts';
import { checkHardState } from './log/log-position.ts';
import { scanLog } from './log-scan.ts';
import { openBackupOf, type StateHost } from './etcd-snapshot/backup.ts';
import { openBackupOfWrites } from './etcd-snapshot/backup-of-writes.ts';
import type {
  AppliedBatch,
  AppliedPoint,
  LoadedMember,
  MemberStore,
  SaveBatch,
  StateInMemory,
} from './member-store.ts';
import type { BackupReader, SnapshotReader, SnapshotWriter, StateRecords, StoredRevision } from './member-store.ts';
import { RangeCleaner } from './engine/range-cleaner.ts';
import { ReadGuard } from './read-guard.ts';
import { compactInParts } from './reclaim.ts';
import { openRecord } from './codec/record.ts';
import { activeOp, deleteEntryOp, entryOp, hardStateOp, identityOp, statePut } from './codec/record-ops.ts';
import { type EncodedBatch, encodeInSlices, isLarge } from './codec/large-batch.ts';
import { encode, type StateOps } from './codec/state-ops.ts';
import { EngineSnapshotReader } from './snapshot/snapshot-reader.ts';
import { EngineSnapshotWriter, type StagedSnapshot } from './snapshot/snapshot-writer.ts';
import { decodeRevisionRecord, StateScan } from './state-scan.ts';
import { newOrigin, StateHashes, type StateHash } from './state-hash.ts';
import { isCorruption, SnapshotError, StorageCorruptionError } from './storage-errors.ts';

/** The metadata that open-member-store.ts has already read and validated. */
export interface OpenedMember extends MemberIdentity {
  readonly boot: number;
  readonly hardState: HardState;
  readonly active: ActiveGeneration;
  readonly version: StoreVersion;
  /** The highest feature level that this release supports. */
  readonly knownLevel: number;
}

/** The most trimmed log entries that one save deletes. A long trim is spread over several saves. */
const TRIM_ENTRIES_PER_SAVE = 1000;
const COPIED_ENTRIES_PER_WRITE = 1000;
/**
 * The highest applied index at which the state still equals that of a newly bootstrapped cluster. It is 1 and not 0
 * because the first log entry after the bootstrap changes no state.
 */
const BOOTSTRAP_INDEX_MAX = 1;

export class EngineMemberStore implements MemberStore {
  readonly hashes = new StateHashes();
  readonly #engine: Engine;
  #opened: OpenedMember;
  readonly #host: StateHost;
  readonly #cleaner: RangeCleaner;
  readonly #guard: ReadGuard;
  #version: StoreVersion;
  #isLoaded = false;
  #generation: number;
  /** The generation under which the next received snapshot is stored. It exceeds every generation in use. */
  #nextGeneration: number;
  #hardState: HardState;
  #logStart: SnapshotMeta;
  /** Log entries up to this index are deleted from the engine. It lags behind `logStart` during a long trim. */
  #trimmedTo: LogIndex;
  #lastIndex: LogIndex = 0;
  #applied: AppliedPoint = { index: 0, term: 0, conf: { voters: [], learners: [] }, revision: 0, level: 0 };
  /** The index passed to `markDiverged`, or 0 if it was not called since the state was loaded or replaced. */
  #divergedIndex: LogIndex = 0;
  /** The highest applied index that is known to be fsynced. The log may be trimmed up to it. */
  #durableAppliedIndex: LogIndex = 0;
  #writer: EngineSnapshotWriter | undefined;
  #staged: StagedSnapshot | undefined;
  #savesInFlight = 0;
  #lastSave: Promise<void> = Promise.resolve();
  /**
   * The promise of the last queued save. While a large save is encoded in steps, later saves queue behind it and run
   * one at a time, in order.
   */
  #lastAfterLarge: Promise<void> | undefined;

  constructor(engine: Engine, opened: OpenedMember, host: StateHost = {}) {
    this.#engine = engine;
    this.#opened = opened;
    this.#host = host;
    this.#cleaner = new RangeCleaner(engine);
    this.#guard = new ReadGuard(engine, host);
    this.#hardState = opened.hardState;
    this.#version = opened.version;
    this.#generation = opened.active.generation;
    this.#nextGeneration = opened.active.generation + 1;
    this.#logStart = opened.active.logStart;
    this.#trimmedTo = opened.active.logStart.index;
  }

  async load(): Promise<LoadedMember> {
    assert(!this.#isLoaded, 'a member store is loaded once');
    await this.#dropLeftovers();
    const entries = await scanLog(this.#engine, this.#generation, this.#logStart);
    const { applied, divergedIndex } = await this.#readApplied();
    this.#applied = applied;
    this.#lastIndex = entries.at(-1)?.index ?? this.#logStart.index;
    this.#checkPointers(entries);
    // The loaded state is durable, because the engine wrote all recovered data to new, fsynced files when it opened.
    this.#durableAppliedIndex = this.#applied.index;
    this.#isLoaded = true;
    const { clusterId, memberId, boot } = this.#opened;
    const commit = Math.max(this.#hardState.commit, this.#applied.index);
    const hardState = { ...this.#hardState, commit };
    const loaded = { clusterId, memberId, boot, hardState, logStart: this.#logStart, entries, applied };
    return divergedIndex === 0 ? loaded : { ...loaded, divergedIndex };
  }

  save(batch: SaveBatch, { sync }: { readonly sync: boolean }): Promise<void> {
    const content = { entries: batch.entries ?? [], writes: batch.state?.writes ?? [] };
    const isSliced = isLarge(content);
    if (!isSliced && this.#lastAfterLarge === undefined) return this.#save(batch, sync);
    // Encode the large batch in steps that yield to the event loop. The store changes only once all of it is encoded.
    const encoded = async (): Promise<EncodedBatch> => encodeInSlices(this.#generation, content, this.#host.pause);
    const before = this.#lastAfterLarge ?? Promise.resolve();
    const save = before.then(async () => this.#save(batch, sync, isSliced ? await encoded() : undefined));
    const ended = save
      .catch(() => undefined)
      .then(() => {
        if (this.#lastAfterLarge === ended) this.#lastAfterLarge = undefined;
      });
    this.#lastAfterLarge = ended;
    return save;
  }

  /** Writes one batch. `encoded` holds the operations of a large batch that was encoded in advance. */
  async #save(batch: SaveBatch, sync: boolean, encoded?: EncodedBatch): Promise<void> {
    assert(this.#isLoaded, 'save before load');
    const ops: EngineOp[] = [];
    this.#saveHardState(ops, batch.hardState);
    if (batch.entries !== undefined) this.#saveEntries(ops, batch.entries, encoded?.entries);
    if (batch.state !== undefined)
      this.#saveApplied(ops, batch.state, encoded?.state ?? encode(this.#generation, batch.state.writes));
    if (batch.maintenance !== undefined) pushAll(ops, encode(this.#generation, batch.maintenance).ops);
    if (batch.trimTo !== undefined) this.#saveTrim(ops, batch.trimTo);
    if (batch.clusterId !== undefined) {
      assert(sync && this.#applied.index === this.#lastIndex, 'a new cluster starts from a durable, fully applied log');
      const { index, term, conf } = this.#applied;
      this.#logStart = { index, term, conf };
      ops.push(activeOp({ generation: this.#generation, logStart: this.#logStart }));
      this.#opened = { ...this.#opened, clusterId: batch.clusterId };
      ops.push(identityOp(this.#opened, this.#version));
    }
    this.#deleteTrimmed(ops);
    assert(this.#hardState.commit <= this.#lastIndex, 'commit beyond the end of the log', {
      commit: this.#hardState.commit,
      lastIndex: this.#lastIndex,
    });
    const appliedIndex = this.#applied.index;
    await this.#write(ops, sync);
    if (sync) this.#durableAppliedIndex = Math.max(this.#durableAppliedIndex, appliedIndex);
  }

  async openState(): Promise<StateRecords> {
    if (this.#isSaving) await this.#saved();
    const iterator = this.#engine.iterate(keys.stateRange(this.#generation));
    return StateScan.open({ iterator, upTo: Number.MAX_SAFE_INTEGER });
  }

  async readRevisions(revisions: readonly Revision[]): Promise<readonly (StoredRevision | undefined)[]> {
    if (this.#isSaving) await this.#saved();
    try {
      return await this.#guard.read(() => this.#readRevisions(revisions));
    } catch (error) {
      if (isCorruption(error)) this.#host.onCorruption?.(error);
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
    if (this.#isSaving) await this.#saved();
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
      if (this.#isSaving) await this.#saved();
      return EngineSnapshotReader.open(this.#opened.clusterId, this.#iterateSnapshot());
    });
  }

  async openBackup(): Promise<BackupReader> {
    if (this.#isSaving) await this.#saved();
    return openBackupOf(this.#engine, this.#opened.clusterId, () => this.#generation, this.#host);
  }

  openMemoryBackup(state: StateInMemory): Promise<BackupReader> {
    return openBackupOfWrites(state, this.#opened.clusterId);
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
    assert(this.#isLoaded, 'receiveSnapshot before load');
    await this.#writer?.abort();
    const generation = this.#nextGeneration;
    this.#nextGeneration += 1;
    const { clusterId, knownLevel } = this.#opened;
    const { roomForSnapshot: room } = this.#host;
    const writer = new EngineSnapshotWriter(
      { engine: this.#engine, clusterId, generation, knownLevel, room },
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
    this.#writer = writer;
    return writer;
  }

  async installSnapshot(meta: SnapshotMeta, hardState: HardState): Promise<void> {
    const staged = this.#staged;
    assert(staged !== undefined, 'no finished snapshot to install', { index: meta.index });
    const { applied } = staged;
    assert(applied.index === meta.index && applied.term === meta.term, 'another snapshot waits to be installed', {
      waiting: applied.index,
      index: meta.index,
    });
    assert(meta.index > this.#applied.index, 'a snapshot must not move the applied point back', {
      applied: this.#applied.index,
      index: meta.index,
    });
    await this.#install(staged, hardState);
  }

  async replaceState(loaded: LoadedMember): Promise<LoadedMember> {
    const staged = this.#staged;
    assert(staged !== undefined, 'no finished snapshot to take the state from');
    const { applied, generation } = staged;
    const entries = entriesAfter(applied, loaded);
    for (let first = 0; first < entries.length; first += COPIED_ENTRIES_PER_WRITE) {
      const slice = entries.slice(first, first + COPIED_ENTRIES_PER_WRITE);
      await this.#write(
        slice.map((entry) => entryOp(generation, entry)),
        false,
      );
    }
    const commit = Math.max(loaded.hardState.commit, applied.index);
    // If the snapshot's term is newer than this member's, adopt it with no vote: the member cannot have voted in it.
    const isLater = applied.term > loaded.hardState.term;
    const hardState = isLater ? { term: applied.term, vote: 0n, commit } : { ...loaded.hardState, commit };
    await this.#install(staged, hardState, entries.at(-1)?.index);
    const { divergedIndex: _, ...others } = loaded;
    return { ...others, hardState, logStart: this.#logStart, entries, applied };
  }

  async markDiverged(index: LogIndex): Promise<void> {
    this.#divergedIndex = index;
    await this.#write([this.#appliedOp()], true);
  }

  allocatedBytes(): Promise<number> {
    return this.#engine.allocatedBytes();
  }

  checkFiles(pause: Pause): Promise<void> {
    return this.#engine.checkFiles(pause);
  }

  async reclaim(): Promise<void> {
    // An engine rejects all writes after a compaction has failed to read a table.
    await this.#guard.assertTablesIntact();
    while (this.#trimmedTo < this.#logStart.index) await this.save({}, { sync: false });
    const generation = this.#generation;
    const { revision } = this.#applied;
    await this.#engine.compactRange({
      gte: keys.logKey(generation, 0),
      lt: keys.logKey(generation, this.#trimmedTo + 1),
    });
    await compactInParts(this.#engine, keys.revisionRange(generation, 0, revision));
  }

  async close(): Promise<void> {
    await this.#cleaner.stop();
    await this.#engine.close();
  }

  /**
   * Atomically replaces the state with a received snapshot, and starts the log after the snapshot's index. If the
   * caller has copied this member's later entries into that new log, `lastIndex` is the index of the last one.
   */
  async #install(
    { generation, applied, sum }: StagedSnapshot,
    hardState: HardState,
    lastIndex = applied.index,
  ): Promise<void> {
    this.#writer?.installed();
    this.#staged = undefined;
    const old = this.#generation;
    const logStart = { index: applied.index, term: applied.term, conf: applied.conf };
    this.#generation = generation;
    this.#logStart = logStart;
    this.#trimmedTo = logStart.index;
    this.#applied = applied;
    this.#divergedIndex = 0;
    this.#lastIndex = lastIndex;
    this.hashes.restart(applied, sum ?? this.#initialHash(applied));
    const ops: EngineOp[] = [activeOp({ generation, logStart })];
    this.#saveLevel(ops, applied.level);
    this.#saveHardState(ops, hardState);
    await this.#write(ops, true);
    this.#durableAppliedIndex = applied.index;
    this.#cleaner.cleanLater(keys.stateRange(old));
    this.#cleaner.cleanLater(keys.logRange(old, 0));
  }

  /**
   * Adds the Raft hard state (term, vote, commit) to a batch. Every batch repeats it, so that recovery after a lost WAL
   * block cannot yield newer log entries together with an older vote.
   */
  #saveHardState(ops: EngineOp[], hardState: HardState = this.#hardState): void {
    checkHardState(this.#hardState, hardState);
    this.#hardState = hardState;
    ops.push(hardStateOp(hardState));
  }

  #saveEntries(ops: EngineOp[], entries: readonly Entry[], encoded?: readonly EngineOp[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index <= this.#lastIndex + 1, 'entries leave a gap in the log', {
      first: first.index,
      lastIndex: this.#lastIndex,
    });
    assert(first.index > this.#applied.index, 'entries would overwrite applied entries', {
      first: first.index,
      applied: this.#applied.index,
    });
    let expected = first;
    for (const entry of entries) {
      const offset = entry.index - first.index;
      assert(entries[offset] === entry && entry.term >= expected.term, 'entries are not contiguous', {
        index: entry.index,
      });
      assert(entry.term <= this.#hardState.term, 'an entry is newer than the term', { index: entry.index });
      ops.push(encoded?.[offset] ?? entryOp(this.#generation, entry));
      expected = entry;
    }
    for (let stale = expected.index + 1; stale <= this.#lastIndex; stale += 1) {
      ops.push(deleteEntryOp(this.#generation, stale));
    }
    this.#lastIndex = expected.index;
  }

  #saveApplied(ops: EngineOp[], { writes, ends, applied }: AppliedBatch, encoded: StateOps): void {
    assert(
      applied.index > this.#applied.index && applied.index <= this.#lastIndex,
      'the applied point is out of order',
      {
        from: this.#applied.index,
        to: applied.index,
        lastIndex: this.#lastIndex,
      },
    );
    pushAll(ops, encoded.ops);
    this.hashes.add(encoded.hashes, ends ?? [{ writes: writes.length, revision: applied.revision }], applied.index);
    this.#applied = applied;
    ops.push(this.#appliedOp());
    this.#saveLevel(ops, applied.level);
  }

  #appliedOp(): EngineOp {
    const mark = { sum: this.hashes.latest, divergedIndex: this.#divergedIndex };
    return statePut(this.#generation, keys.appliedSubkey, codec.encodeApplied(this.#applied, mark));
  }

  /**
   * If the feature level (version of the command set) has risen, adds it to `ops`. It is thus stored atomically with
   * the first state that needs it, and an older release refuses to open that state.
   */
  #saveLevel(ops: EngineOp[], level: number): void {
    if (level <= this.#version.level) return;
    this.#version = { level, format: Math.max(this.#version.format, formatAt(level)) };
    ops.push(identityOp(this.#opened, this.#version));
  }

  #saveTrim(ops: EngineOp[], trimTo: SnapshotMeta): void {
    assert(trimTo.index >= this.#logStart.index, 'the log start must not decrease', { to: trimTo.index });
    assert(trimTo.index <= this.#durableAppliedIndex, 'a trim beyond the durable state', {
      to: trimTo.index,
      durable: this.#durableAppliedIndex,
    });
    this.#logStart = trimTo;
    ops.push(activeOp({ generation: this.#generation, logStart: trimTo }));
  }

  #deleteTrimmed(ops: EngineOp[]): void {
    const end = Math.min(this.#logStart.index, this.#trimmedTo + TRIM_ENTRIES_PER_SAVE);
    for (let index = this.#trimmedTo + 1; index <= end; index += 1) {
      ops.push(deleteEntryOp(this.#generation, index));
    }
    this.#trimmedTo = Math.max(this.#trimmedTo, end);
  }

  get #isSaving(): boolean {
    return this.#savesInFlight > 0 || this.#lastAfterLarge !== undefined;
  }

  /** Resolves when all earlier saves are visible to reads. */
  async #saved(): Promise<void> {
    await this.#lastAfterLarge;
    await this.#lastSave;
  }

  async #write(ops: readonly EngineOp[], sync: boolean): Promise<void> {
    const write = this.#engine.write(ops, { sync });
    this.#savesInFlight += 1;
    this.#lastSave = write.catch(() => undefined);
    try {
      await write;
    } finally {
      this.#savesInFlight -= 1;
    }
  }

  /** Deletes the keys that an interrupted snapshot transfer, snapshot install or log trim left behind. */
  async #dropLeftovers(): Promise<void> {
    const state = keys.stateRange(this.#generation);
    const log = keys.logRange(this.#generation, this.#logStart.index + 1);
    const leftovers: readonly KeyRange[] = [
      { gte: keys.everyStateKey.gte, lt: state.gte },
      { gte: state.lt, lt: keys.everyStateKey.lt },
      { gte: keys.everyLogKey.gte, lt: log.gte },
      { gte: log.lt, lt: keys.everyLogKey.lt },
    ];
    for (const range of leftovers) await this.#cleaner.clean(range);
  }

  async #readApplied(): Promise<{ readonly applied: AppliedPoint; readonly divergedIndex: LogIndex }> {
    const record = await this.#engine.get(keys.stateKey(this.#generation, keys.appliedSubkey));
    if (record === undefined) throw new StorageCorruptionError('the applied point is missing');
    const what = 'the applied point';
    const payload = openRecord(keys.appliedSubkey, record, what);
    const applied = codec.decodeStored(codec.decodeApplied, payload, what);
    const { sum, divergedIndex } = codec.decodeStored(codec.decodeMark, payload, what);
    this.hashes.restart(applied, sum ?? this.#initialHash(applied));
    return { applied, divergedIndex };
  }

  /**
   * Returns the initial hash for a state that has none, because it was stored without one or nothing was applied yet.
   * Hashes are comparable only if their `origin` (the ID of the point where hashing began) is equal, and only the
   * initial members share origin 0. A member that joins later needs its own origin: it receives the member list up
   * front, so it writes fewer records when it applies the earlier membership changes.
   */
  #initialHash({ index, conf }: AppliedPoint): StateHash {
    const isInitialMember = index <= BOOTSTRAP_INDEX_MAX && conf.voters.length > 0;
    return { origin: isInitialMember ? 0 : newOrigin(this.#opened), sum: 0 };
  }

  #checkPointers(entries: readonly Entry[]): void {
    const { index, term } = this.#applied;
    const start = this.#logStart;
    if (index < start.index) refuse(`the state is at index ${index}, but the log begins after ${start.index}`, index);
    if (index > this.#lastIndex)
      refuse(`the state is at index ${index}, but the log ends at ${this.#lastIndex}`, index);
    const appliedEntry = index === start.index ? start : entries[index - start.index - 1];
    if (appliedEntry?.term !== term) refuse(`the state is at term ${term} of index ${index}, the log is not`, index);
    const { commit, term: currentTerm } = this.#hardState;
    if (commit > this.#lastIndex)
      refuse(`entry ${commit} is committed, but the log ends at ${this.#lastIndex}`, commit);
    const lastTerm = entries.at(-1)?.term ?? start.term;
    if (lastTerm > currentTerm) {
      refuse(`the log ends in term ${lastTerm}, but the hard state says ${currentTerm}`, this.#lastIndex);
    }
  }
}

/** Appends in a loop, because `push(...more)` could exceed the limit on function arguments. */
function pushAll(ops: EngineOp[], more: readonly EngineOp[]): void {
  for (const op of more) ops.push(op);
}

function refuse(message: string, index: LogIndex): never {
  throw new StorageCorruptionError(message, index);
}

/**
 * Returns this member's log entries that follow a received snapshot. Returns none if the log lacks the snapshot's last
 * entry or has another term there, because the later entries were then never committed.
 */
function entriesAfter({ index, term }: AppliedPoint, { logStart, entries }: LoadedMember): readonly Entry[] {
  const place = index - logStart.index;
  if (place < 0) {
    throw new SnapshotError('TOO_OLD', `the snapshot is at index ${index}, but the log begins after ${logStart.index}`);
  }
  const own = place === 0 ? logStart : entries[place - 1];
  return own?.term === term ? entries.slice(place) : [];
}
