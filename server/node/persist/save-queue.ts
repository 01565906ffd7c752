/**
 * The node's single write queue to the store, with group commit: while one batch is being written, new writes collect
 * in the next. Log entries, hard state, applied state and trims share a batch, so they cannot be reordered.
 */
import { assert } from '../../../common/assert.ts';
import { type MemoryBudget, USUAL_BUDGET } from '../../lib/memory-budget.ts';
import type { Ready } from '../../raft/ready.ts';
import type { Entry, HardState, Message, SnapshotMeta } from '../../raft/types.ts';
import type { StateWrite } from '../../state/model/result.ts';
import { replyBytes } from '../../state/session/reply-size.ts';
import { LIMITS } from '../limits.ts';
import type { AppliedPoint, MemberStore, SaveBatch } from '../../storage/member-store.ts';
import type { EntryEnd } from '../../storage/state-hash.ts';

/** A batch that the store has written. */
export type SavedBatch = Readonly<Pick<Pending, 'saveId' | 'afterSave' | 'snapshot' | 'mustSync'>>;

export interface SaveQueueEvents {
  saved(batch: SavedBatch): void;
  failed(error: unknown): void;
}

interface Pending {
  /** The `saveId` of the last Ready in the batch, or 0 if the batch holds none. */
  saveId: number;
  hardState: HardState | undefined;
  entries: readonly Entry[];
  snapshot: SnapshotMeta | undefined;
  mustSync: boolean;
  afterSave: Message[];
  writes: StateWrite[];
  ends: EntryEnd[];
  /** Total bytes of the keys, values and session replies in `writes`. */
  writeBytes: number;
  applied: AppliedPoint | undefined;
  maintenance: StateWrite[];
  trimTo: SnapshotMeta | undefined;
}

function emptyBatch(): Pending {
  return {
    saveId: 0,
    hardState: undefined,
    entries: [],
    snapshot: undefined,
    mustSync: false,
    afterSave: [],
    writes: [],
    ends: [],
    writeBytes: 0,
    applied: undefined,
    maintenance: [],
    trimTo: undefined,
  };
}

type SaveStore = Pick<MemberStore, 'save' | 'installSnapshot'>;

export class SaveQueue {
  readonly #store: SaveStore;
  readonly #events: SaveQueueEvents;
  readonly #budget: MemoryBudget;
  /** An idle node calls `flush` only on ticks, so a lazy write is due one tick before its limit. */
  readonly #lazyMs: number;
  #pending = emptyBatch();
  #inFlight: Promise<void> | undefined;
  #isSyncInFlight = false;
  #isDemanded = false;
  /** When the pending writes began to wait. Writes that the Raft log can restore wait up to `LIMITS.lazyWriteMs`. */
  #lazySince: number | undefined;
  #hasFailed = false;
  #writingSince: number | undefined;
  #allowedMs = 0;
  /** The number of the last batch that was started. Batches are numbered from 1. */
  #lastBatch = 0;
  #lastHardState: HardState;
  #written: AppliedPoint;

  constructor(
    store: SaveStore,
    start: { hardState: HardState; applied: AppliedPoint },
    events: SaveQueueEvents,
    budget = USUAL_BUDGET,
    tickMs = 0,
  ) {
    this.#lazyMs = LIMITS.lazyWriteMs - tickMs;
    this.#budget = budget;
    this.#store = store;
    this.#events = events;
    this.#lastHardState = start.hardState;
    this.#written = start.applied;
  }

  /** The last applied log position whose state can be read from the store. The log may be trimmed up to here. */
  get writtenPoint(): AppliedPoint {
    return this.#written;
  }
  get pendingWrites(): number {
    return this.#pending.writes.length + this.#pending.maintenance.length;
  }
  /** Whether state writes are queuing faster than the disk takes them. Apply pauses while this is true. */
  get isFull(): boolean {
    const { writes, writeBytes } = this.#pending;
    return writes.length >= this.#budget.pendingWritesMax || writeBytes >= this.#budget.pendingWriteBytesMax;
  }
  /** Whether the next disk write already holds the maximum number of deletes of compacted key versions. */
  get hasEnoughMaintenance(): boolean {
    return this.#pending.maintenance.length >= LIMITS.pendingRemovalsMax;
  }
  get isIdle(): boolean {
    return this.#inFlight === undefined && !this.#hasWork;
  }
  /** The sequence number of the disk write batch that holds the most recently queued write. */
  get lastBatch(): number {
    return this.#hasWork ? this.#lastBatch + 1 : this.#lastBatch;
  }
  /** The number of the last batch that is in the store. */
  get writtenBatch(): number {
    return this.#inFlight === undefined ? this.#lastBatch : this.#lastBatch - 1;
  }
  /** When the disk write in progress started, in monotonic milliseconds, or undefined if none is in progress. */
  get writingSince(): number | undefined {
    return this.#writingSince;
  }
  /** Extra time that the write in progress may take, because of its size, before it counts as stalled. */
  get allowedMs(): number {
    return this.#allowedMs;
  }

  addReady(ready: Ready): void {
    const pending = this.#pending;
    pending.saveId = ready.saveId;
    if (ready.hardState !== undefined) pending.hardState = ready.hardState;
    if (ready.snapshot !== undefined) {
      // A snapshot replaces the log and the state, so drop the writes that were queued before it.
      pending.snapshot = ready.snapshot;
      pending.entries = [];
      pending.writes = [];
      pending.ends = [];
      pending.writeBytes = 0;
      pending.applied = undefined;
      pending.maintenance = [];
      pending.trimTo = undefined;
    }
    if (ready.entries.length > 0) pending.entries = overwrite(pending.entries, ready.entries);
    if (ready.mustSync) pending.mustSync = true;
    for (const message of ready.afterSave) pending.afterSave.push(message);
  }

  /** Queues state writes. Call `addApplied` with their log position in the same iteration of the node's loop. */
  addWrites(writes: readonly StateWrite[]): void {
    for (const write of writes) {
      this.#pending.writes.push(write);
      if (write.kind === 'putRevision') this.#pending.writeBytes += write.kv.key.length + write.kv.value.length;
      else if (write.kind === 'putReply') this.#pending.writeBytes += replyBytes(write.reply.outcome);
    }
  }

  /** Marks the end of one log entry's state writes. `revision` is the store revision after that entry. */
  endEntry(revision: number): void {
    const { ends, writes } = this.#pending;
    ends.push({ writes: writes.length, revision });
  }

  addApplied(applied: AppliedPoint): void {
    this.#pending.applied = applied;
  }

  addMaintenance(writes: readonly StateWrite[]): void {
    for (const write of writes) this.#pending.maintenance.push(write);
  }

  addTrim(trimTo: SnapshotMeta): void {
    assert(trimTo.index <= this.#written.index, 'trim beyond the written state', { index: trimTo.index });
    this.#pending.trimTo = trimTo;
  }

  /** Whether a write with fsync is running or queued. Raft messages that need durable state must wait for it. */
  get isSyncing(): boolean {
    return this.#isSyncInFlight || this.#pending.mustSync;
  }

  /** Makes the next `flush` write the pending batch even if it is not urgent, because a request waits for it. */
  demand(): void {
    this.#isDemanded = true;
  }

  /** Whether `flush` would act now: start a write, or start the delay for non-urgent writes. */
  isDue(now: number): boolean {
    if (this.#inFlight !== undefined || this.#hasFailed || !this.#hasWork) return false;
    return this.#lazySince === undefined || now - this.#lazySince >= this.#lazyMs || this.#isUrgent;
  }

  /**
   * Starts writing the next batch, unless a write is in progress or has ever failed. A batch with only applied state,
   * the commit index and a trim may be delayed by up to `lazyWriteMs`, because a crash may lose all three.
   */
  flush(now: number): void {
    if (!this.isDue(now)) return;
    if (!this.#isUrgent) {
      this.#lazySince ??= now;
      if (now - this.#lazySince < this.#lazyMs) return;
    }
    this.#lazySince = undefined;
    this.#isDemanded = false;
    this.#isSyncInFlight = this.#pending.mustSync;
    const pending = this.#pending;
    this.#pending = emptyBatch();
    if (pending.hardState !== undefined) this.#lastHardState = pending.hardState;
    this.#writingSince = now;
    const writes = pending.writes.length + pending.maintenance.length;
    this.#allowedMs = writes / LIMITS.slowWritesPerMs + pending.writeBytes / LIMITS.slowWriteBytesPerMs;
    this.#lastBatch += 1;
    this.#inFlight = this.#write(pending).then(
      () => this.#finished(pending),
      (error: unknown) => {
        // Never retry a failed disk write: after a failed sync, the contents of the disk are unknown.
        this.#hasFailed = true;
        this.#inFlight = undefined;
        this.#events.failed(error);
      },
    );
  }

  /** Writes the pending batch too, for a graceful stop. */
  async finish(now: number): Promise<void> {
    await this.drained();
    this.demand();
    this.flush(now);
    await this.drained();
  }

  /** Resolves when no write is in progress. */
  async drained(): Promise<void> {
    while (this.#inFlight !== undefined) await this.#inFlight;
  }

  get #isUrgent(): boolean {
    const { mustSync, afterSave, snapshot } = this.#pending;
    const isPromised = mustSync || afterSave.length > 0 || snapshot !== undefined;
    return isPromised || this.#isDemanded || this.isFull || this.hasEnoughMaintenance;
  }

  get #hasWork(): boolean {
    const { saveId, maintenance, applied, trimTo } = this.#pending;
    return saveId > 0 || maintenance.length > 0 || applied !== undefined || trimTo !== undefined;
  }

  async #write(pending: Pending): Promise<void> {
    if (pending.snapshot !== undefined) {
      // Cap the commit index that is saved with the snapshot at the snapshot's index. The entries after it go in a
      // separate write, so they may be missing after a crash.
      const commit = Math.min(this.#lastHardState.commit, pending.snapshot.index);
      await this.#store.installSnapshot(pending.snapshot, { ...this.#lastHardState, commit });
    }
    const { hardState, entries, writes, ends, applied, maintenance, trimTo } = pending;
    const batch: { -readonly [Part in keyof SaveBatch]: SaveBatch[Part] } = {};
    if (hardState !== undefined) batch.hardState = hardState;
    if (entries.length > 0) batch.entries = entries;
    if (applied !== undefined) batch.state = { writes, ends, applied };
    if (maintenance.length > 0) batch.maintenance = maintenance;
    if (trimTo !== undefined) batch.trimTo = trimTo;
    if (Object.keys(batch).length > 0) await this.#store.save(batch);
  }

  #finished(pending: Pending): void {
    this.#inFlight = undefined;
    this.#isSyncInFlight = false;
    this.#writingSince = undefined;
    if (pending.snapshot !== undefined) {
      const { index, term, conf } = pending.snapshot;
      this.#written = { index, term, conf, revision: 0, level: 0 };
    }
    if (pending.applied !== undefined) this.#written = pending.applied;
    const { saveId, afterSave, snapshot, mustSync } = pending;
    this.#events.saved({ saveId, afterSave, snapshot, mustSync });
  }
}

/** Appends `later` to `earlier`, replacing the entries at or after the first index of `later`. */
function overwrite(earlier: readonly Entry[], later: readonly Entry[]): readonly Entry[] {
  const first = later[0];
  if (first === undefined || earlier.length === 0) return later;
  return [...earlier.filter((entry) => entry.index < first.index), ...later];
}
