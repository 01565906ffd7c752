/**
 * Orders the writes to a member's log and state. The engine may flush at any time, so these rules hold after every step:
 *
 * 1. The engine gets the state of an entry only when the log has that entry durably.
 * 2. The log drops an entry only when the engine has flushed the state of that entry.
 * 3. The log names a new generation only when the engine has flushed it. The old one is deleted afterward.
 *
 * After any crash, therefore, logStart.index <= applied.index <= lastIndex. state-cluster.ts has the one exception.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../common/assert.ts';
import { SerialQueue } from '../lib/serial-queue.ts';
import type { Entry, HardState, LogIndex, SnapshotMeta } from '../raft/types.ts';
import { appliedOp } from './codec/record-ops.ts';
import { encode, encodeInSlices, isLarge, type StateOps } from './codec/state-ops.ts';
import { type Engine, EngineError, type EngineOp } from './engine/engine.ts';
import { atLevel } from './formats.ts';
import type { LogBatch } from './log/log-position.ts';
import type { LogMetadata } from './log/log-record.ts';
import type { SegmentLog } from './log/segment-log.ts';
import type { AppliedBatch, AppliedPoint, NewCluster, SaveBatch } from './member-store.ts';
import type { StagedSnapshot } from './snapshot/snapshot-writer.ts';
import { clusterOp, forcedLog } from './state-cluster.ts';
import { newOrigin, type StateHash, StateHashes } from './state-hash.ts';
import { isCorruption } from './storage-errors.ts';
import type { StoreHost } from './store-host.ts';
import type { StoredState } from './stored-state.ts';

/** An open store, whose parts open-member-store.ts has checked against each other. */
export interface OpenedStore {
  readonly engine: Engine;
  readonly log: SegmentLog;
  readonly entries: readonly Entry[];
  readonly state: StoredState;
}

export interface Installation extends StagedSnapshot {
  readonly hardState: HardState;
  /** The log's entries after the new state, if the log keeps them. Otherwise it is discarded. */
  readonly keptEntries?: readonly Entry[] | undefined;
}

/**
 * The highest applied index at which the state still equals that of a newly bootstrapped cluster. It is 1 and not 0
 * because the first log entry after the bootstrap changes no state.
 */
const BOOTSTRAP_INDEX_MAX = 1;
/** A record ends once its entries have this size. Encoding it blocks the event loop for about 1.5 ms for each MiB. */
const RECORD_BYTES = 4 * 1024 * 1024;
/** The wait before a damaged log is rewritten. It lets `rm -r` delete the other files, instead of racing with it. */
const SETTLE_MS = 100;

export class StoreWriter {
  readonly hashes = new StateHashes();
  readonly #engine: Engine;
  readonly #log: SegmentLog;
  readonly #host: StoreHost;
  readonly #writes = new SerialQueue();
  /** The state that the engine has accepted. */
  #applied: AppliedPoint;
  /** The log's entries after `#applied`, from which a damaged log is rewritten. */
  #unapplied: Entry[];
  #flushedIndex: LogIndex;
  /** The index passed to `markDiverged`, or 0 if it was not called since the state was loaded or replaced. */
  #divergedIndex: LogIndex = 0;
  /** The newest trim that waits for a flush. */
  #wantedStart: SnapshotMeta | undefined;
  /** The newest trim that the next record can perform, because its state is flushed. */
  #flushedStart: SnapshotMeta | undefined;
  #trimming: Promise<void> | undefined;
  /** Set if a save could not repair the log. Later saves leave that to `repairLog`. */
  #isRepairPostponed = false;
  /** After a failed write, the state would lack that batch, so no later one may follow. */
  #failure: Error | undefined;

  constructor({ engine, log, entries, state: { applied, sum } }: OpenedStore, host: StoreHost) {
    this.#engine = engine;
    this.#log = log;
    this.#host = host;
    this.#applied = applied;
    this.#unapplied = entries.slice(applied.index - log.position.metadata.logStart.index);
    // Without a write-ahead log, an engine finds only flushed state when it opens.
    this.#flushedIndex = applied.index;
    this.hashes.restart(applied, sum ?? this.#initialHash(applied));
  }

  get metadata(): LogMetadata {
    return this.#log.position.metadata;
  }

  get applied(): AppliedPoint {
    return this.#applied;
  }

  /** Whether reads see all earlier writes. Otherwise they must await `settled`. */
  get isIdle(): boolean {
    return this.#writes.isIdle;
  }

  settled(): Promise<void> {
    return this.#writes.settled();
  }

  save(batch: SaveBatch): Promise<void> {
    return this.#writes.run(() => this.#save(batch));
  }

  /** Atomically replaces the state with a flushed generation, and starts the log after that state. */
  install({ generation, applied, sum, hardState, keptEntries }: Installation): Promise<void> {
    return this.#write(async () => {
      const { index, term, conf } = applied;
      const metadata = { ...atLevel(this.metadata, applied.level), generation, logStart: { index, term, conf } };
      await this.#append({ metadata, hardState, discardsEntries: keptEntries === undefined });
      this.hashes.restart(applied, sum ?? this.#initialHash(applied));
      await this.#continueFrom(applied, keptEntries ?? []);
    });
  }

  startNewCluster({ clusterId, writes, applied }: NewCluster): Promise<void> {
    return this.#write(async () => {
      const { metadata } = this;
      this.#divergedIndex = 0;
      const ops = this.#opsOf({ writes, applied }, await encodeInSlices(metadata.generation, writes, this.#host.pause));
      await this.#engine.write([...ops, clusterOp(clusterId, metadata.clusterId)]);
      await this.#engine.flush();
      await this.#append({ ...forcedLog(metadata, clusterId, applied), discardsEntries: true });
      await this.#continueFrom(applied, []);
    });
  }

  markDiverged(index: LogIndex): Promise<void> {
    return this.#write(async () => {
      this.#divergedIndex = index;
      await this.#engine.write([this.#appliedOp(this.#applied)]);
      await this.#flush();
    });
  }

  /** Flushes the state, and completes the trims of all earlier saves. */
  async flush(): Promise<void> {
    await this.settled();
    await this.#trimming;
    await this.#flush().catch((error: unknown) => this.#failInBackground(error));
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Rewrites a damaged log, if that is safe. */
  async repairLog(): Promise<void> {
    if (this.#log.damage === undefined) return;
    await this.#write(() => this.#repairLog()).catch((error: unknown) => this.#failInBackground(error));
  }

  /** Makes all writes durable if it can, and closes the log. It never rejects, because the log can restore the state. */
  async close(): Promise<void> {
    const ignore = (): void => undefined;
    await this.settled();
    await this.#trimming;
    await this.#log.findDamage().catch(ignore);
    await this.#write(() => (this.#log.damage === undefined ? this.#flush() : this.#repairLog())).catch(ignore);
    await this.#log.close().catch(ignore);
  }

  /** Call it when the log starts after `applied`, which is flushed. */
  async #continueFrom(applied: AppliedPoint, entries: readonly Entry[]): Promise<void> {
    this.#applied = applied;
    this.#unapplied = [...entries];
    this.#flushedIndex = applied.index;
    this.#divergedIndex = 0;
    await this.#repairLog();
  }

  #write(work: () => Promise<void>): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      await work().catch((error: unknown) => {
        throw this.#fail(error);
      });
    });
  }

  async #save({ hardState, entries = [], state, maintenance, trimTo }: SaveBatch): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    this.#checkOrder(entries, state?.applied, trimTo);
    if (trimTo !== undefined && trimTo.index <= this.#flushedIndex) this.#flushedStart = trimTo;
    else if (trimTo !== undefined) this.#wantedStart = trimTo;
    const metadata = this.#changedMetadata(state?.applied.level ?? 0);
    const isLogged = hardState !== undefined || entries.length > 0 || metadata !== undefined;
    const appended = isLogged ? this.#appendInRecords({ hardState, entries, metadata }) : undefined;
    try {
      // The state is encoded while the disk writes the record.
      const { generation } = this.metadata;
      let encoded: StateOps | undefined;
      if (state !== undefined && isLarge(state.writes))
        [encoded] = await Promise.all([encodeInSlices(generation, state.writes, this.#host.pause), appended]);
      const ops = state === undefined ? [] : this.#opsOf(state, encoded ?? encode(generation, state.writes));
      if (maintenance !== undefined) for (const op of encode(generation, maintenance).ops) ops.push(op);
      await appended;
      if (ops.length > 0) await this.#engine.write(ops);
      this.#advance(entries, state?.applied ?? this.#applied);
      if (this.#log.damage !== undefined && !this.#isRepairPostponed) await this.#repairLog();
    } catch (error: unknown) {
      await appended?.catch(() => undefined);
      throw this.#fail(error);
    }
    if (this.#wantedStart !== undefined) this.#trimming ??= this.#trim();
  }

  #checkOrder(entries: readonly Entry[], applied: AppliedPoint | undefined, trimTo: SnapshotMeta | undefined): void {
    const from = this.#applied.index;
    const first = entries[0]?.index ?? Infinity;
    assert(first > from, 'entries would overwrite applied entries', { first, applied: from });
    const lastIndex = entries.at(-1)?.index ?? this.#log.position.lastIndex;
    const to = applied?.index ?? from;
    const isInOrder = applied === undefined || (to > from && to <= lastIndex);
    assert(isInOrder, 'the applied point is out of order', { from, to, lastIndex });
    assert((trimTo?.index ?? 0) <= to, 'a trim beyond the applied state', { trimTo: trimTo?.index, applied: to });
  }

  /** Returns the metadata for the next record, if a trim or a higher feature level changes it. */
  #changedMetadata(level: number): LogMetadata | undefined {
    const logStart = this.#flushedStart;
    this.#flushedStart = undefined;
    // The level precedes the first state that needs it, so that an older release refuses to open that state.
    const raised = atLevel(this.metadata, level);
    if (logStart !== undefined && logStart.index > raised.logStart.index) return { ...raised, logStart };
    return raised === this.metadata ? undefined : raised;
  }

  /** Splits many entries into several records. A crash between them has the effect of a shorter append from the leader. */
  #appendInRecords(batch: LogBatch & { readonly entries: readonly Entry[] }): Promise<void> {
    const { hardState, entries } = batch;
    let count = 0;
    for (let bytes = 0; count < entries.length && bytes < RECORD_BYTES; count += 1)
      bytes += entries[count]?.data.length ?? 0;
    if (count === entries.length) return this.#append(batch);
    const { commit } = this.#log.position.hardState;
    const first = this.#append({ hardState: hardState && { ...hardState, commit }, entries: entries.slice(0, count) });
    return first.then(() => this.#appendInRecords({ ...batch, entries: entries.slice(count) }));
  }

  /**
   * A second process can open the store if its lock files were deleted, and then renames the state's folder. The first check
   * keeps this record out of that process's log. The second prevents the acknowledgment of a record that it has not read.
   */
  #append(batch: LogBatch): Promise<void> {
    const { files } = this.#engine;
    files?.assertInPlace();
    const appended = this.#log.append(batch);
    return files === undefined ? appended : appended.finally(() => files.assertInPlace());
  }

  #opsOf({ writes, ends, applied }: AppliedBatch, { ops, hashes }: StateOps): EngineOp[] {
    this.hashes.add(hashes, ends ?? [{ writes: writes.length, revision: applied.revision }], applied.index);
    ops.push(this.#appliedOp(applied));
    return ops;
  }

  #appliedOp(applied: AppliedPoint): EngineOp {
    return appliedOp(this.metadata.generation, applied, {
      sum: this.hashes.latest,
      divergedIndex: this.#divergedIndex,
    });
  }

  #advance(entries: readonly Entry[], applied: AppliedPoint): void {
    const from = this.#applied.index;
    for (const entry of entries) this.#unapplied[entry.index - from - 1] = entry;
    this.#unapplied.length = this.#log.position.lastIndex - from;
    this.#unapplied.splice(0, applied.index - from);
    this.#applied = applied;
  }

  async #flush(): Promise<void> {
    const { index } = this.#applied;
    const { generation } = this.metadata;
    await this.#engine.flush();
    if (generation === this.metadata.generation) this.#flushedIndex = Math.max(this.#flushedIndex, index);
  }

  /** Flushes and then trims, while further saves proceed. It never rejects. */
  async #trim(): Promise<void> {
    try {
      for (let start = this.#wantedStart; start !== undefined; start = this.#wantedStart) {
        this.#wantedStart = undefined;
        // A flush can start a compaction, which a damaged table would fail. The log then grows until a later trim.
        if (await this.#isStateDamaged()) continue;
        if (start.index > this.#flushedIndex) await this.#flush();
        if (start.index <= this.#flushedIndex) await this.save({ trimTo: start });
      }
    } catch (error: unknown) {
      this.#failInBackground(error);
    }
    this.#trimming = undefined;
  }

  /** Rejects only with CORRUPTION, because a check that fails for another reason proves no damage. */
  async #isStateDamaged(): Promise<boolean> {
    return (await this.#engine.files?.findDamage().catch(rethrowCorruption)) !== undefined;
  }

  /** Saves the applied entries as flushed state, and the others in a new segment. */
  async #repairLog(): Promise<void> {
    const { damage } = this.#log;
    if (damage === undefined) return;
    await delay(SETTLE_MS);
    const isWritable = (await this.#log.findDamage().catch(rethrowCorruption)) !== undefined;
    const hasRoom = (await this.#engine.files?.hasRoom().catch(() => false)) !== false;
    // A failed repair would end the member, whose memory may be the last copy of the data.
    this.#isRepairPostponed = (await this.#isStateDamaged()) || !isWritable || !hasRoom;
    if (this.#isRepairPostponed) return;
    await this.#flush();
    const { index, term, conf } = this.#applied;
    await this.#log.rewrite({ ...this.metadata, logStart: { index, term, conf } }, this.#unapplied);
    this.#host.onLogRepaired?.(damage);
  }

  #fail(error: unknown): unknown {
    this.#failure ??= error as Error;
    return error;
  }

  #failInBackground(error: unknown): void {
    const isClosed = error instanceof EngineError && error.code === 'CLOSED';
    this.#fail(error);
    if (!isClosed) this.#host.onFailure?.(error as Error);
  }

  /**
   * Returns the initial hash for a state that has none, because it was stored without one or nothing was applied yet.
   * Hashes are comparable only if their `origin` (the ID of the point where hashing began) is equal, and only the
   * initial members share origin 0. A member that joins later needs its own origin: it receives the member list up
   * front, so it writes fewer records when it applies the earlier membership changes.
   */
  #initialHash({ index, conf }: AppliedPoint): StateHash {
    const isInitialMember = index <= BOOTSTRAP_INDEX_MAX && conf.voters.length > 0;
    return { origin: isInitialMember ? 0 : newOrigin(this.metadata), sum: 0 };
  }
}

function rethrowCorruption(error: unknown): undefined {
  if (isCorruption(error)) throw error;
  return undefined;
}
