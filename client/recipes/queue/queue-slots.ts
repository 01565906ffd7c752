/**
 * Opens and withdraws the slots of a consumer, and follows the jobs that the server puts into them. The consumer watches
 * only its own slots, so a job wakes one consumer.
 */
import { decodeJob, FIRST_AHEAD_SLOT, formatSlot, slotOf, type StoredJob } from '../../../common/recipes/queue.ts';
import { del, get, type Op } from '../../api/txn.ts';
import type { WatchBatch } from '../../api/watch.ts';
import { chunksOf } from '../../lib/chunks.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { RangeMirror } from '../runtime/range-mirror.ts';
import { BATCH_OPS, lost, type Worker } from '../workers/worker.ts';
import type { QueueRotation } from './queue-rotation.ts';
import type { QueueStore } from './queue-store.ts';

/** A job that is in a slot and has not started. */
export interface Arrival {
  readonly slot: number;
  /** The key of `kv`, which decodes it on every read. */
  readonly key: string;
  readonly kv: KeyValue;
  readonly job: StoredJob;
  readonly arrivedAt: number;
}

/** The slots that one transaction withdraws. Its response can hold a job for each. */
const WITHDRAWN_SLOTS_MAX = 8;

export class QueueSlots {
  /** The slots that are free or have a job. The server fills no other slot. */
  readonly open = new Set<number>();
  /** The jobs that have not started, by slot, in the order in which the queue has handed them out. */
  readonly arrivals = new Map<number, Arrival>();
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #rotation: QueueRotation;
  readonly #prefix: string;
  readonly #mirror = new RangeMirror();
  /** For each slot, the revision up to which its jobs have been handled. */
  readonly #tokens = new Map<number, number>();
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

  /** Calls `onChange` after each change of the slots, until the worker's period ends. */
  async watch(onChange: () => void): Promise<void> {
    const worker = this.#worker;
    const mirror = this.#mirror;
    // The slots' tokens repeat after a rollback, so the consumer starts again with new slots.
    const onRollback = (): void => worker.end(lost("the cluster has lost data about this consumer's jobs"));
    for await (const batch of worker.watch({ prefix: this.#prefix }, mirror, onRollback)) {
      const wentBack = batch.kind === 'resync' && mirror.isKnown && batch.revision <= mirror.revision;
      if (wentBack && [...this.#tokens.values()].some((token) => token >= batch.revision)) return onRollback();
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

  /** Whether no later job than `arrival` has been taken from its slot. */
  isLatest({ slot, kv }: Arrival): boolean {
    return this.#tokens.get(slot) === kv.modRevision;
  }

  isNew({ slot, kv }: Arrival): boolean {
    return kv.modRevision > (this.#tokens.get(slot) ?? 0);
  }

  /** Records that the consumer starts a job, or hands it back. */
  take({ slot, kv }: Arrival): void {
    this.#markHandled(slot, kv.modRevision);
  }

  /** Lets the server fill `slots`. A slot that is free or has a job already stays as it is. */
  openAll(slots: readonly number[]): void {
    const worker = this.#worker;
    const { lease, deps } = worker;
    const claimOf = (slot: number): Op<unknown> => this.#store.claim({ consumer: lease.id, slot, takesNext: true });
    const commits = chunksOf(slots, BATCH_OPS).map((chunk) =>
      worker.commit(deps.txn().then(...this.#rotation.deleteOps(chunk), ...chunk.map(claimOf))),
    );
    for (const slot of slots) this.open.add(slot);
    this.#opening = worker.spawn(Promise.all([this.#opening, ...commits]).then(() => undefined));
  }

  /** Stops the server from filling `slots`. Returns the jobs in them that have not started, the oldest first. */
  async withdraw(slots: readonly number[]): Promise<readonly Arrival[]> {
    await this.#opening;
    const found = await Promise.all(chunksOf(slots, WITHDRAWN_SLOTS_MAX).map((chunk) => this.#withdrawChunk(chunk)));
    return this.#arrivalsOf(found.flat());
  }

  async #withdrawChunk(slots: readonly number[]): Promise<readonly KeyValue[]> {
    const { lease, deps } = this.#worker;
    const reads = slots.map((slot) => get(this.#prefix + formatSlot(slot)));
    const deletes = slots.map((slot) => del(`${this.#store.keys.idle}${formatSlot(slot)}/${lease.id}`));
    const { results, revision } = await this.#worker.commit(
      deps.txn().then(...reads, ...deletes, ...this.#rotation.deleteOps(slots)),
      lease.signal,
    );
    return slots.flatMap((slot, at) => {
      const kv = results[at] as KeyValue | null;
      if (kv !== null) return [kv];
      this.#markHandled(slot, revision);
      this.open.delete(slot);
      return [];
    });
  }

  #follow(batch: WatchBatch): void {
    if (batch.kind !== 'events') return;
    const arrivedAt = this.#worker.deps.clock.now();
    for (const event of batch.events) {
      if (event.kind === 'put') {
        const arrival = arrivalOf(event.kv, arrivedAt);
        this.arrivals.delete(arrival.slot);
        if (this.isNew(arrival)) this.#add(arrival);
        continue;
      }
      const slot = slotOf(event.key);
      // An operator who removes a job leaves its slot closed.
      if (this.arrivals.delete(slot)) this.open.delete(slot);
      else this.#rotation.onEmptied(slot, event.revision);
    }
  }

  /** The watch may have missed removals, so only the slots with a job still count as open. */
  #reload(): void {
    const filled = [...this.#mirror.keys.values()];
    this.arrivals.clear();
    for (const slot of this.open)
      if (slot < FIRST_AHEAD_SLOT && !this.#mirror.keys.has(this.#prefix + formatSlot(slot))) this.open.delete(slot);
    for (const arrival of this.#arrivalsOf(filled)) this.#add(arrival);
  }

  #add(arrival: Arrival): void {
    // Another program can write any key under the consumer's prefix.
    if (arrival.key.slice(this.#prefix.length) !== formatSlot(arrival.slot)) return;
    this.arrivals.set(arrival.slot, arrival);
    this.open.add(arrival.slot);
  }

  #arrivalsOf(filled: readonly KeyValue[]): readonly Arrival[] {
    const arrivedAt = this.#worker.deps.clock.now();
    const arrivals = filled.map((kv) => arrivalOf(kv, arrivedAt)).filter((arrival) => this.isNew(arrival));
    // The jobs of one transaction have the same revision, and only the watch shows their order.
    const places = new Map(Array.from(this.arrivals.keys(), (slot, place) => [slot, place]));
    const placeOf = ({ slot }: Arrival): number => places.get(slot) ?? places.size + slot;
    return arrivals.sort((a, b) => a.kv.modRevision - b.kv.modRevision || placeOf(a) - placeOf(b));
  }

  #markHandled(slot: number, revision: number): void {
    this.#tokens.set(slot, Math.max(revision, this.#tokens.get(slot) ?? 0));
    const arrival = this.arrivals.get(slot);
    if (arrival !== undefined && arrival.kv.modRevision <= revision) this.arrivals.delete(slot);
  }
}

function arrivalOf(kv: KeyValue, arrivedAt: number): Arrival {
  const { key } = kv;
  return { slot: slotOf(key), key, kv, job: decodeJob(kv), arrivedAt };
}
