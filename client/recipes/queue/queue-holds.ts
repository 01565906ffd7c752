/**
 * Ends the holds of common/recipes/queue-holds.ts. A consumer ends its own holds when their functions have returned. It
 * can be blocked or dead, so all consumers follow the holds, and the oldest of the others ends a hold at its deadline.
 */
import {
  decodeHold,
  heldKeyOf,
  heldTokenOf,
  HOLD_MS_MAX,
  STUB_ERROR,
  stubIdOf,
} from '../../../common/recipes/queue-holds.ts';
import { decodeConsumer, decodeJob } from '../../../common/recipes/queue.ts';
import { cmp, del, get, type Op } from '../../api/txn.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { RangeMirror } from '../runtime/range-mirror.ts';
import type { FollowedRange, Worker } from '../workers/worker.ts';
import { isUnchanged } from './queue-jobs.ts';
import { frontPlace, type QueueStore } from './queue-store.ts';

/** Each consumer waits this much longer than the next older one, so that only one of them sends requests. */
const TURN_MS = 200;

export class QueueHolds {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  /** The slot keys of the jobs whose functions have not returned, even if their attempts have ended. */
  readonly #calling = new Set<KeyValue>();
  /** The holds that have ended, although the watch has not delivered that yet. */
  readonly #ended = new WeakSet<KeyValue>();
  #holds: FollowedRange | undefined;
  #slotsRevision = 0;

  constructor(worker: Worker, store: QueueStore) {
    this.#worker = worker;
    this.#store = store;
  }

  run(consumers: RangeMirror): Promise<never> {
    const holds = this.#worker.follow({ prefix: this.#store.keys.holds });
    this.#holds = holds;
    return this.#worker.repeat(holds.changes, () =>
      holds.keys.size > 0 && consumers.isKnown ? this.#step(holds, consumers) : undefined,
    );
  }

  onCall(kv: KeyValue): void {
    this.#calling.add(kv);
  }

  onReturn(kv: KeyValue): void {
    this.#calling.delete(kv);
    if (this.#worker.signal.aborted) void this.#worker.spawn(this.endReturned());
    else this.wake();
  }

  /** The consumer starts no job that has left its slot up to `revision`. */
  onSlotsChanged(revision: number): void {
    this.#slotsRevision = revision;
    this.wake();
  }

  /** Call it when the consumers have changed. */
  wake(): void {
    if (this.#holds !== undefined && this.#holds.keys.size > 0) this.#holds.changes.notify();
  }

  /** Ends this consumer's holds whose functions have returned. It replaces `run` during a stop, in which no job starts. */
  async endReturned(): Promise<void> {
    const { deps, lease } = this.#worker;
    const range = { prefix: `${this.#store.keys.holds}${lease.id}/` };
    const { entries } = await this.#worker.send((options) => deps.kv.list(range, options), lease.signal);
    await Promise.all(entries.filter((hold) => !this.#isCalling(hold)).map((hold) => this.#end(hold)));
  }

  /** Returns the milliseconds until the next deadline. */
  async #step(holds: FollowedRange, consumers: RangeMirror): Promise<number> {
    const store = this.#store;
    if (!store.knowsTime) await this.#worker.send(store.fetchTime);
    const self = store.keys.consumers + this.#worker.lease.id;
    const older = olderConsumers(consumers, self);
    let wakeAt = Infinity;
    for (const hold of [...holds.keys.values()]) {
      if (this.#ended.has(hold)) continue;
      const owner = store.consumerOf(this.#heldKey(hold));
      const turn = owner === self ? 0 : older.size - Number(older.has(owner));
      const leftMs = decodeHold(hold.text()).until - store.now();
      // No hold has such a late deadline, unless the members' clock was set back.
      const waitMs = leftMs > 2 * HOLD_MS_MAX ? 0 : leftMs + turn * TURN_MS;
      const isOver = waitMs <= 0 || (owner === self && this.#hasReturned(hold));
      if (isOver || (turn === 0 && !consumers.keys.has(owner) && (await this.#isGone(owner)))) await this.#end(hold);
      else wakeAt = Math.min(wakeAt, store.now() + waitMs);
    }
    return Math.max(0, wakeAt - store.now());
  }

  #heldKey(hold: KeyValue): string {
    const { active, holds } = this.#store.keys;
    return active + hold.key.slice(holds.length);
  }

  #hasReturned(hold: KeyValue): boolean {
    return this.#slotsRevision >= hold.createRevision && !this.#isCalling(hold);
  }

  #isCalling(hold: KeyValue): boolean {
    const key = this.#heldKey(hold);
    const token = heldTokenOf(key);
    const isHeld = (kv: KeyValue): boolean => kv.modRevision === token && heldKeyOf(kv.key, token) === key;
    return this.#calling.values().some(isHeld);
  }

  /** The consumer may be too new for the local list. */
  async #isGone(consumer: string): Promise<boolean> {
    return (await this.#worker.commit(this.#store.deps.txn().if(cmp(consumer).absent()))).ok;
  }

  /** Requeues a released job, or gives the place of a canceled job to the next one. */
  async #end(hold: KeyValue): Promise<void> {
    const store = this.#store;
    const { deps, keys } = store;
    const { signal } = this.#worker.lease;
    const key = this.#heldKey(hold);
    const { groupId = '' } = decodeHold(hold.text());
    const token = heldTokenOf(key) ?? 0;
    // A client of 0.11.0 that releases the stub makes it a dead letter.
    const deadStubs = get({ prefix: `${keys.dead}${stubIdOf(token)}/` }, { limit: 1 });
    const read = deps.txn().then(get(hold.keyBytes), get(key), get(keys.heads + groupId), deadStubs);
    for (;;) {
      const [current, held = null, head = null, dead] = (await this.#worker.commit(read, signal)).results;
      if (current?.modRevision !== hold.modRevision) break;
      const job = held && decodeJob(held);
      const deadStub = dead?.entries.find((kv) => decodeJob(kv).error === STUB_ERROR) ?? null;
      // A group repair advances the group too, if the stub has ended with its lease. Each advance writes the mark again.
      const advances =
        head !== null && (head.modRevision < hold.modRevision || keys.prefix + head.text() === deadStub?.key);
      const next: Op<unknown> =
        job === null || job.error !== undefined
          ? store.dispatch({ advance: advances ? groupId : '' })
          : store.move(job, frontPlace(token));
      const txn = deps
        .txn()
        .if(...[hold, held, head, deadStub].filter((kv) => kv !== null).map(isUnchanged))
        .then(del(hold.keyBytes), del(deadStub?.key ?? key), next);
      if ((await this.#worker.commit(txn, signal)).ok) break;
    }
    this.#ended.add(hold);
  }
}

/** Returns the keys of the consumers that are older than `self`, and not stopping. */
function olderConsumers({ keys }: RangeMirror, self: string): ReadonlySet<string> {
  const joinedAt = keys.get(self)?.createRevision ?? Infinity;
  const isOlder = (kv: KeyValue): boolean =>
    kv.createRevision < joinedAt && decodeConsumer(kv.text())?.stopping === false;
  return new Set([...keys.values()].filter(isOlder).map(({ key }) => key));
}
