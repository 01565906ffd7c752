/**
 * Opens and withdraws the slots of a consumer, and follows the jobs that the server puts into them. The consumer watches
 * only its own slots, so a job wakes one consumer.
 */
import { assert } from '../../../common/assert.ts';
import { decodeJob, FIRST_AHEAD_SLOT, formatSlot, slotOf } from '../../../common/recipes/queue.ts';
import { traceWork } from '../../api/tracing.ts';
import { del, get, type Op } from '../../api/txn.ts';
import type { WatchBatch } from '../../api/watch.ts';
import { chunksOf } from '../../lib/chunks.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { RangeMirror } from '../runtime/range-mirror.ts';
import { commitWithRetries, isTransient, withRetries } from '../runtime/retry.ts';
import { BATCH_OPS, lost, type Worker } from '../workers/worker.ts';
import { isUnchanged } from './queue-jobs.ts';
import type { QueueRotation } from './queue-rotation.ts';
import { frontPlace, holdsJob, type QueueStore } from './queue-store.ts';
import { type Arrival, CLOSED, nextState, restingOf, type SlotEvent, type SlotState } from './slot-state.ts';

interface Slot {
  state: SlotState;
  /** The revision up to which the slot's jobs have been started or handed back. */
  handledUpTo: number;
}

/** The slots that one transaction withdraws. Its response can hold a job for each. */
const WITHDRAWN_SLOTS_MAX = 8;

export class QueueSlots {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #rotation: QueueRotation;
  readonly #prefix: string;
  readonly #mirror = new RangeMirror();
  readonly #slots = new Map<number, Slot>();
  /** An index of `#slots`, which only `#apply` writes, like the two counts. */
  readonly #arrivals = new Map<number, Arrival>();
  #runningCount = 0;
  #closedCount = 0;
  /** Settles when the cluster has applied all openings so far. */
  #opening: Promise<unknown> = Promise.resolve();

  constructor(worker: Worker, store: QueueStore, rotation: QueueRotation) {
    this.#worker = worker;
    this.#store = store;
    this.#rotation = rotation;
    this.#prefix = `${store.keys.active}${worker.lease.id}/`;
  }

  /** False until the watch has delivered the content of the slots. */
  get isKnown(): boolean {
    return this.#mirror.isKnown;
  }

  /** The jobs that have not started, by slot, in the order in which the queue has handed them out. */
  get arrivals(): ReadonlyMap<number, Arrival> {
    return this.#arrivals;
  }

  get runningCount(): number {
    return this.#runningCount;
  }

  /** The number of slots in any state but `closed`. */
  get usedCount(): number {
    return this.#slots.size - this.#closedCount;
  }

  stateOf(slot: number): SlotState['kind'] {
    return this.#slots.get(slot)?.state.kind ?? 'closed';
  }

  /** Whether the function of `arrival` counts as running. */
  runs(arrival: Arrival): boolean {
    const { state } = this.#slotAt(arrival.slot);
    return state.kind === 'running' && state.arrival === arrival;
  }

  /** Returns the slots that have a job, or that the server may fill. */
  listOpen(): readonly number[] {
    return [...this.#slots].filter(([, { state }]) => restingOf(state).kind !== 'closed').map(([slot]) => slot);
  }

  /** Calls `onChange` after each change of the slots, until the worker's period ends. */
  async watch(onChange: () => void): Promise<void> {
    const worker = this.#worker;
    const mirror = this.#mirror;
    // The slots' tokens repeat after a rollback, so the consumer starts again with new slots.
    const onRollback = (): void => worker.end(lost("the cluster has lost data about this consumer's jobs"));
    for await (const batch of worker.watch({ prefix: this.#prefix }, mirror, onRollback)) {
      const wentBack = batch.kind === 'resync' && mirror.isKnown && batch.revision <= mirror.revision;
      if (wentBack && this.#slots.values().some(({ handledUpTo }) => handledUpTo >= batch.revision))
        return onRollback();
      const wasKnown = mirror.isKnown;
      mirror.apply(batch);
      if (!mirror.isKnown) continue;
      if (wasKnown) this.#follow(batch);
      else this.#reload();
      onChange();
    }
  }

  /** Whether the watch has shown that a job has left its slot. */
  hasLeft({ key, kv }: Arrival): boolean {
    return this.#mirror.revision > kv.modRevision && this.#mirror.keys.get(key)?.modRevision !== kv.modRevision;
  }

  isNew({ slot, kv }: Arrival): boolean {
    return kv.modRevision > this.#slotAt(slot).handledUpTo;
  }

  /** Records that the consumer starts a job, or hands it back. */
  take(kind: 'start' | 'handBack', arrival: Arrival): void {
    assert(this.isNew(arrival), 'a job was taken from its slot twice');
    this.#slotAt(arrival.slot).handledUpTo = arrival.kv.modRevision;
    this.#apply(arrival.slot, { kind, arrival });
  }

  /** Records a later step of a job that the consumer has taken. */
  record(kind: 'return' | 'endOpen' | 'endClosed', arrival: Arrival): void {
    this.#apply(arrival.slot, { kind, arrival });
  }

  /** Lets the server fill `slots`, which count as closed. If one is free or has a job after all, it stays as it is. */
  openAll(slots: readonly number[]): void {
    const worker = this.#worker;
    const { lease, deps } = worker;
    const claimOf = (slot: number): Op<unknown> => this.#store.claim({ consumer: lease.id, slot, takesNext: true });
    const commits = chunksOf(slots, BATCH_OPS).map((chunk) =>
      worker.commit(deps.txn().then(...this.#rotation.deleteOps(chunk), ...chunk.map(claimOf))),
    );
    for (const slot of slots) this.#apply(slot, { kind: 'open' });
    this.#opening = worker.spawn(Promise.all([this.#opening, ...commits]).then(() => undefined));
  }

  /** Stops the server from filling `slots`. Returns the jobs in them that have not started, the oldest first. */
  async withdraw(slots: readonly number[]): Promise<readonly Arrival[]> {
    await this.#opening;
    const found = await Promise.all(chunksOf(slots, WITHDRAWN_SLOTS_MAX).map((chunk) => this.#withdrawChunk(chunk)));
    return this.#arrivalsOf(found.flat());
  }

  /**
   * Withdraws all slots of a lease that an outage has ended, and returns their jobs to the queue unchanged. It needs no lease,
   * and retries until the cluster responds.
   */
  async vacate(): Promise<void> {
    const store = this.#store;
    const { deps } = store;
    const retrying = { retryIf: isTransient };
    for (const slots of chunksOf([...this.#slots.keys()], BATCH_OPS))
      await commitWithRetries(deps, retrying, deps.txn().then(...this.#withdrawOps(slots)));
    const range = { prefix: this.#prefix };
    const { entries, revision } = await withRetries(deps, retrying, (options) =>
      deps.kv.list(range, { ...options, keysOnly: true }),
    );
    for (const { key } of entries.toSorted((a, b) => a.modRevision - b.modRevision)) {
      const kv = await withRetries(deps, retrying, (options) => deps.kv.get(key, options));
      if (kv === null) continue;
      const txn = deps
        .txn()
        .if(isUnchanged(kv), holdsJob(kv))
        .then(del(key), store.write(Buffer.from(kv.value), frontPlace(revision)));
      if ((await commitWithRetries(deps, retrying, txn)).ok) traceWork('queue.jobs', store.name, 1, 'recovered');
    }
  }

  #withdrawOps(slots: readonly number[]): readonly Op<unknown>[] {
    const deletes = slots.map((slot) => del(`${this.#store.keys.idle}${formatSlot(slot)}/${this.#worker.lease.id}`));
    return [...deletes, ...this.#rotation.deleteOps(slots)];
  }

  async #withdrawChunk(slots: readonly number[]): Promise<readonly KeyValue[]> {
    const { lease, deps } = this.#worker;
    const reads = slots.map((slot) => get(this.#prefix + formatSlot(slot)));
    const { results, revision } = await this.#worker.commit(
      deps.txn().then(...reads, ...this.#withdrawOps(slots)),
      lease.signal,
    );
    return slots.flatMap((slot, at) => {
      const kv = results[at] as KeyValue | null;
      if (kv !== null) return [kv];
      this.#onWithdrawn(slot, revision);
      return [];
    });
  }

  /** An acknowledgement that the cluster has applied after `revision` may have filled the slot again. */
  #onWithdrawn(slot: number, revision: number): void {
    const found = this.#slotAt(slot);
    const latest = this.#arrivals.get(slot)?.kv.modRevision ?? found.handledUpTo;
    found.handledUpTo = Math.max(revision, found.handledUpTo);
    if (latest <= revision) this.#apply(slot, { kind: 'close' });
  }

  #follow(batch: WatchBatch): void {
    if (batch.kind !== 'events') return;
    const arrivedAt = this.#worker.deps.clock.now();
    for (const event of batch.events) {
      if (event.kind === 'put') this.#onFilled(arrivalOf(event.kv, arrivedAt));
      else this.#onEmptied(event.key, event.revision);
    }
  }

  #onFilled(arrival: Arrival): void {
    if (this.#isSlotKey(arrival.key, arrival.slot) && this.isNew(arrival))
      this.#apply(arrival.slot, { kind: 'arrive', arrival });
  }

  #onEmptied(key: string, revision: number): void {
    const slot = slotOf(key);
    if (!this.#isSlotKey(key, slot)) return;
    if (this.#arrivals.has(slot)) this.#apply(slot, { kind: 'remove' });
    else this.#rotation.onEmptied(slot, revision);
  }

  /** Another program can write any key under the consumer's prefix. */
  #isSlotKey(key: string, slot: number): boolean {
    return key.slice(this.#prefix.length) === formatSlot(slot);
  }

  /** The watch may have missed removals, so only the ordinary slots with a job still count as open. */
  #reload(): void {
    const { keys } = this.#mirror;
    for (const slot of this.#slots.keys()) {
      const isInDoubt = slot < FIRST_AHEAD_SLOT && !keys.has(this.#prefix + formatSlot(slot));
      this.#apply(slot, { kind: isInDoubt ? 'close' : 'remove' });
    }
    const filled = [...keys.values()].filter(({ key }) => this.#isSlotKey(key, slotOf(key)));
    for (const arrival of this.#arrivalsOf(filled)) this.#onFilled(arrival);
  }

  #arrivalsOf(filled: readonly KeyValue[]): readonly Arrival[] {
    const arrivedAt = this.#worker.deps.clock.now();
    const arrivals = filled.map((kv) => arrivalOf(kv, arrivedAt)).filter((arrival) => this.isNew(arrival));
    // The jobs of one transaction have the same revision, and only the watch shows their order.
    const places = new Map(Array.from(this.#arrivals.keys(), (slot, place) => [slot, place]));
    const placeOf = ({ slot }: Arrival): number => places.get(slot) ?? places.size + slot;
    return arrivals.sort((a, b) => a.kv.modRevision - b.kv.modRevision || placeOf(a) - placeOf(b));
  }

  #slotAt(slot: number): Slot {
    const known = this.#slots.get(slot);
    if (known !== undefined) return known;
    const added = { state: CLOSED, handledUpTo: 0 };
    this.#slots.set(slot, added);
    this.#closedCount += 1;
    return added;
  }

  #apply(slot: number, event: SlotEvent): void {
    const found = this.#slotAt(slot);
    const before = found.state;
    const after = nextState(before, event);
    found.state = after;
    this.#runningCount += Number(after.kind === 'running') - Number(before.kind === 'running');
    this.#closedCount += Number(after.kind === 'closed') - Number(before.kind === 'closed');
    const resting = restingOf(after);
    if (resting === restingOf(before)) return;
    this.#arrivals.delete(slot);
    if (resting.kind === 'arrived') this.#arrivals.set(slot, resting.arrival);
  }
}

function arrivalOf(kv: KeyValue, arrivedAt: number): Arrival {
  const { key } = kv;
  return { slot: slotOf(key), key, kv, job: decodeJob(kv), arrivedAt };
}
