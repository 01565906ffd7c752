import { describe, expect, it } from 'vitest';
import { InvariantError } from '../../../../common/assert.ts';
import { USUAL_BUDGET } from '../../../../server/lib/memory-budget.ts';
import { LIMITS } from '../../../../server/node/limits.ts';
import { type SavedBatch, SaveQueue } from '../../../../server/node/persist/save-queue.ts';
import type { Ready } from '../../../../server/raft/ready.ts';
import type { ConfState, Entry, HardState, Message, SnapshotMeta } from '../../../../server/raft/types.ts';
import type { StateWrite } from '../../../../server/state/model/result.ts';
import type { AppliedPoint, MemberStore, SaveBatch } from '../../../../server/storage/member-store.ts';
import { microtasks } from '../virtual-clock.ts';

const CONF: ConfState = { voters: [1n], learners: [] };
const START = { hardState: { term: 1, vote: 0n, commit: 0 }, applied: appliedAt(0, 0) };

function appliedAt(index: number, term: number, revision = 1): AppliedPoint {
  return { index, term, conf: CONF, revision, level: 0 };
}
function entry(index: number, term: number): Entry {
  return { kind: 'normal', index, term, data: Buffer.from(`${term}.${index}`) };
}
function meta(index: number, term: number): SnapshotMeta {
  return { index, term, conf: CONF };
}
function hard(term: number, commit: number): HardState {
  return { term, vote: 1n, commit };
}
function ack(term: number, index: number): Message {
  return { type: 'appendResponse', from: 1n, to: 2n, term, accepted: true, index, hintIndex: 0, hintTerm: 0 };
}
function write(main: number): StateWrite {
  return { kind: 'deleteRevision', revision: { main, sub: 0 } };
}
function ready(saveId: number, parts: Partial<Ready>): Ready {
  return {
    saveId,
    hardState: undefined,
    entries: [],
    snapshot: undefined,
    mustSync: (parts.entries?.length ?? 0) > 0 || parts.snapshot !== undefined,
    messages: [],
    afterSave: [],
    committed: [],
    reads: [],
    droppedReads: [],
    ...parts,
  };
}

type Call =
  | { readonly kind: 'save'; readonly batch: SaveBatch }
  | { readonly kind: 'install'; readonly meta: SnapshotMeta; readonly hardState: HardState };

/** A fake store whose calls block until the test makes them succeed or fail. */
class HeldStore {
  readonly calls: Call[] = [];
  readonly #held: PromiseWithResolvers<void>[] = [];

  /** The two store methods that SaveQueue calls. */
  get port(): Pick<MemberStore, 'save' | 'installSnapshot'> {
    return {
      save: (batch) => this.#hold({ kind: 'save', batch }),
      installSnapshot: (installed, hardState) => this.#hold({ kind: 'install', meta: installed, hardState }),
    };
  }
  async succeed(): Promise<void> {
    this.#held.shift()?.resolve();
    await microtasks();
  }
  async fail(error: Error): Promise<void> {
    this.#held.shift()?.reject(error);
    await microtasks();
  }
  get last(): Call | undefined {
    return this.calls.at(-1);
  }
  get lastBatch(): SaveBatch | undefined {
    return this.last?.kind === 'save' ? this.last.batch : undefined;
  }

  #hold(call: Call): Promise<void> {
    this.calls.push(call);
    const held = Promise.withResolvers<void>();
    this.#held.push(held);
    return held.promise;
  }
}

function build() {
  const store = new HeldStore();
  const saved: SavedBatch[] = [];
  const failures: unknown[] = [];
  const saveQueue = new SaveQueue(store.port, START, {
    saved: (batch) => saved.push(batch),
    failed: (error) => failures.push(error),
  });
  return { store, saved, failures, saveQueue };
}

describe("SaveQueue (batches a member's disk writes)", () => {
  it('writes nothing when flushed while empty', () => {
    const { saveQueue, store } = build();
    saveQueue.flush(0);
    expect(store.calls).toEqual([]);
    expect(saveQueue.isIdle).toBe(true);
    expect(saveQueue.writingSince).toBeUndefined();
  });

  it('writes one batch at a time and merges later additions into the next batch', async () => {
    const { saveQueue, store, saved } = build();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1)], hardState: hard(1, 0), afterSave: [ack(1, 1)] }));
    saveQueue.flush(5);
    expect(saveQueue.writingSince).toBe(5);
    saveQueue.addReady(ready(2, { entries: [entry(2, 1)], afterSave: [ack(1, 2)] }));
    saveQueue.flush(6);
    saveQueue.addReady(ready(3, { hardState: hard(1, 1) }));
    saveQueue.addWrites([write(2)]);
    saveQueue.endEntry(2);
    saveQueue.addApplied(appliedAt(1, 1, 2));
    saveQueue.addMaintenance([write(1)]);
    saveQueue.flush(7);
    expect(store.calls).toHaveLength(1);
    expect(saved).toEqual([]);
    expect(saveQueue.isIdle).toBe(false);
    await store.succeed();
    expect(saved).toEqual([{ saveId: 1, mustSync: true, afterSave: [ack(1, 1)], snapshot: undefined }]);
    saveQueue.flush(8);
    expect(store.last).toEqual({
      kind: 'save',
      batch: {
        hardState: hard(1, 1),
        entries: [entry(2, 1)],
        state: { writes: [write(2)], ends: [{ writes: 1, revision: 2 }], applied: appliedAt(1, 1, 2) },
        maintenance: [write(1)],
      },
    });
    await store.succeed();
    expect(saved.map(({ saveId }) => saveId)).toEqual([1, 3]);
    expect(saveQueue.isIdle).toBe(true);
    expect(saveQueue.writingSince).toBeUndefined();
  });

  it('reports a batch as syncing only if one of its Raft Readys requires a sync', async () => {
    const { saveQueue, store } = build();
    saveQueue.addReady(ready(1, { hardState: hard(1, 1) }));
    saveQueue.demand();
    saveQueue.flush(0);
    expect([store.calls.length, saveQueue.isSyncing]).toEqual([1, false]);
    await store.succeed();
    saveQueue.addReady(ready(2, { hardState: hard(1, 2) }));
    saveQueue.addReady(ready(3, { hardState: hard(2, 2), mustSync: true }));
    saveQueue.addReady(ready(4, { hardState: hard(2, 3) }));
    saveQueue.flush(0);
    expect([store.lastBatch, saveQueue.isSyncing]).toEqual([{ hardState: hard(2, 3) }, true]);
  });

  it('saves only the newest entry for an index that was overwritten in the queue', () => {
    const { saveQueue, store } = build();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 1)] }));
    saveQueue.addReady(ready(2, { entries: [entry(3, 2)], hardState: hard(2, 0) }));
    saveQueue.addReady(ready(3, { entries: [entry(4, 2), entry(5, 2)] }));
    saveQueue.flush(0);
    expect(store.lastBatch?.entries).toEqual([entry(1, 1), entry(2, 1), entry(3, 2), entry(4, 2), entry(5, 2)]);
  });

  it('drops queued writes that a snapshot supersedes, and keeps later entries', async () => {
    const { saveQueue, store, saved } = build();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1)], afterSave: [ack(1, 1)] }));
    saveQueue.addWrites([write(1)]);
    saveQueue.addApplied(appliedAt(1, 1));
    saveQueue.addMaintenance([write(0)]);
    saveQueue.addReady(ready(2, { snapshot: meta(10, 2), hardState: hard(2, 10), afterSave: [ack(2, 10)] }));
    saveQueue.addReady(ready(3, { entries: [entry(11, 2)], hardState: hard(2, 10) }));
    saveQueue.flush(0);
    expect(store.last).toMatchObject({ kind: 'install', meta: meta(10, 2) });
    await store.succeed();
    expect(saved).toEqual([]);
    expect(store.last).toEqual({
      kind: 'save',
      batch: { hardState: hard(2, 10), entries: [entry(11, 2)] },
    });
    await store.succeed();
    expect(saved).toMatchObject([{ saveId: 3, snapshot: meta(10, 2), afterSave: [ack(1, 1), ack(2, 10)] }]);
    expect(saveQueue.writtenPoint.index).toBe(10);
  });

  it('never saves a commit index beyond a snapshot before the entries that follow the snapshot', async () => {
    const { saveQueue, store } = build();
    saveQueue.addReady(ready(1, { snapshot: meta(10, 2), hardState: hard(2, 10) }));
    saveQueue.addReady(ready(2, { entries: [entry(11, 2), entry(12, 2)], hardState: hard(2, 12) }));
    saveQueue.flush(0);
    expect(store.last).toEqual({ kind: 'install', meta: meta(10, 2), hardState: hard(2, 10) });
    await store.succeed();
    expect(store.lastBatch?.hardState).toEqual(hard(2, 12));
  });

  it('releases a Raft response once the batch that it depends on is saved, without an extra disk write', async () => {
    const { saveQueue, store, saved } = build();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1)] }));
    saveQueue.flush(0);
    saveQueue.addReady(ready(2, { afterSave: [ack(1, 1)] }));
    await store.succeed();
    saveQueue.flush(0);
    await microtasks();
    expect(store.calls).toHaveLength(1);
    expect(saved.map(({ afterSave }) => afterSave)).toEqual([[], [ack(1, 1)]]);
  });

  it('accepts a trim only when the store has the applied state, and writes the trim lazily', async () => {
    const { saveQueue, store } = build();
    saveQueue.addWrites([write(1)]);
    saveQueue.addApplied(appliedAt(3, 1));
    saveQueue.demand();
    saveQueue.flush(0);
    expect(saveQueue.writtenPoint.index).toBe(0);
    expect(() => saveQueue.addTrim(meta(3, 1))).toThrow(InvariantError);
    await store.succeed();
    expect(saveQueue.writtenPoint.index).toBe(3);
    saveQueue.addTrim(meta(3, 1));
    saveQueue.flush(0);
    expect(store.calls).toHaveLength(1);
    saveQueue.flush(LIMITS.lazyWriteMs);
    expect(store.lastBatch).toEqual({ trimTo: meta(3, 1) });
  });

  it('writes the deferred batch after the one in progress when it finishes', async () => {
    const { saveQueue, store } = build();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1)] }));
    saveQueue.flush(0);
    saveQueue.addReady(ready(2, { hardState: hard(1, 1) }));
    const finished = saveQueue.finish(0);
    await store.succeed();
    expect(store.lastBatch).toEqual({ hardState: hard(1, 1) });
    await store.succeed();
    await finished;
    expect(saveQueue.isIdle).toBe(true);
  });

  it('counts pending state writes until they are flushed', async () => {
    const { saveQueue } = build();
    saveQueue.addWrites([write(1), write(2)]);
    saveQueue.addApplied(appliedAt(1, 1));
    saveQueue.addMaintenance([write(3)]);
    expect(saveQueue.pendingWrites).toBe(3);
    saveQueue.demand();
    saveQueue.flush(0);
    expect(saveQueue.pendingWrites).toBe(0);
  });

  it('defers writing applied state and the commit index until log entries must be written or a timeout passes', async () => {
    const { saveQueue, store } = build();
    saveQueue.addReady(ready(1, { hardState: hard(1, 0) }));
    saveQueue.addApplied(appliedAt(1, 1));
    saveQueue.flush(10);
    saveQueue.flush(10 + LIMITS.lazyWriteMs - 1);
    expect(store.calls).toEqual([]);
    expect(saveQueue.isSyncing).toBe(false);
    saveQueue.flush(10 + LIMITS.lazyWriteMs);
    expect(store.lastBatch).toMatchObject({ hardState: hard(1, 0), state: { applied: appliedAt(1, 1) } });
    await store.succeed();
    saveQueue.addApplied(appliedAt(2, 1));
    saveQueue.flush(100);
    saveQueue.addReady(ready(2, { entries: [entry(3, 1)] }));
    expect(saveQueue.isSyncing).toBe(true);
    saveQueue.flush(101);
    expect(store.last).toMatchObject({ batch: { state: { applied: appliedAt(2, 1) } } });
    expect(saveQueue.isSyncing).toBe(true);
    await store.succeed();
    expect(saveQueue.isSyncing).toBe(false);
  });

  it('reports the sequence numbers of the last queued batch and the last written batch', async () => {
    const { saveQueue, store } = build();
    expect([saveQueue.lastBatch, saveQueue.writtenBatch]).toEqual([0, 0]);
    saveQueue.addMaintenance([write(1)]);
    expect([saveQueue.lastBatch, saveQueue.writtenBatch]).toEqual([1, 0]);
    saveQueue.demand();
    saveQueue.flush(0);
    expect([saveQueue.lastBatch, saveQueue.writtenBatch]).toEqual([1, 0]);
    saveQueue.addMaintenance([write(2)]);
    expect([saveQueue.lastBatch, saveQueue.writtenBatch]).toEqual([2, 0]);
    await store.succeed();
    expect([saveQueue.lastBatch, saveQueue.writtenBatch]).toEqual([2, 1]);
  });

  it('flushes without delay at its count or byte limit', () => {
    const put = (bytes: number): StateWrite => {
      const kv = { key: 'k', value: 'v'.repeat(bytes), createRevision: 1, modRevision: 1, version: 1, lease: 0n };
      return { kind: 'putRevision', revision: { main: 1, sub: 0 }, tombstone: false, kv };
    };
    for (const [one, max] of [
      [write(1), USUAL_BUDGET.pendingWritesMax],
      [put(1024 * 1024 - 1), USUAL_BUDGET.pendingWriteBytesMax / (1024 * 1024)],
    ] as const) {
      const { saveQueue, store } = build();
      saveQueue.addWrites(Array.from({ length: max - 1 }, () => one));
      saveQueue.addApplied(appliedAt(1, 1));
      saveQueue.flush(0);
      expect([saveQueue.isFull, store.calls.length]).toEqual([false, 0]);
      saveQueue.addWrites([one]);
      saveQueue.addApplied(appliedAt(2, 1));
      expect(saveQueue.isFull).toBe(true);
      saveQueue.flush(0);
      expect([saveQueue.isFull, store.calls.length]).toEqual([false, 1]);
    }
  });

  it('reports a failed write once and stops writing, without blocking callers that wait for it to drain', async () => {
    const { saveQueue, store, saved, failures } = build();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1)], afterSave: [ack(1, 1)] }));
    saveQueue.flush(0);
    saveQueue.addReady(ready(2, { entries: [entry(2, 1)] }));
    const error = new Error('EIO');
    await store.fail(error);
    expect(failures).toEqual([error]);
    saveQueue.flush(1);
    saveQueue.addReady(ready(3, { entries: [entry(3, 1)] }));
    saveQueue.flush(2);
    await microtasks();
    expect(store.calls).toHaveLength(1);
    expect(saved).toEqual([]);
    let isDrained = false;
    void saveQueue.drained().then(() => {
      isDrained = true;
    });
    // Bound the loop: a queue that spins on microtasks would keep the test's timeout from firing.
    for (let i = 0; i < 100 && !isDrained; i += 1) await Promise.resolve();
    expect(isDrained).toBe(true);
  });

  it('saves nothing more after a snapshot install fails', async () => {
    const { saveQueue, store, saved, failures } = build();
    saveQueue.addReady(ready(1, { snapshot: meta(10, 2), hardState: hard(2, 10) }));
    saveQueue.addReady(ready(2, { entries: [entry(11, 2)] }));
    saveQueue.flush(0);
    await store.fail(new Error('EIO'));
    expect(failures).toHaveLength(1);
    expect(store.calls).toHaveLength(1);
    expect(saved).toEqual([]);
  });

  it('resolves drained() at once when idle, and otherwise when the current batch is written', async () => {
    const { saveQueue, store } = build();
    await saveQueue.drained();
    saveQueue.addReady(ready(1, { entries: [entry(1, 1)] }));
    saveQueue.flush(0);
    let isDrained = false;
    const drained = saveQueue.drained().then(() => {
      isDrained = true;
    });
    await microtasks();
    expect(isDrained).toBe(false);
    await store.succeed();
    await drained;
    expect(isDrained).toBe(true);
  });
});
