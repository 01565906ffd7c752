/**
 * Keeps the key `limit` of a queue at the lowest `globalConcurrency` of its live consumers (adr/0062). Each consumer lowers
 * it before it opens a slot. Only the keeper, the oldest consumer whose record has the field, raises it.
 */
import { parseJsonObject } from '../../../common/recipes/fields.ts';
import { decodeLimit, parseCount } from '../../../common/recipes/queue-groups.ts';
import { decodeConsumer } from '../../../common/recipes/queue.ts';
import { cmp, type Condition, del, get, type Op, put } from '../../api/txn.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import type { Revision } from '../../core/ids.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { FollowedRange, Worker } from '../workers/worker.ts';
import { commitUnlessFull } from './queue-routing.ts';
import type { QueueStore } from './queue-store.ts';

/** How long no consumer must have had a lower value before the limit rises. It outlasts the restart of a consumer. */
const RAISE_AFTER_MS = 60_000;
/** The keeper counts that time in steps, each of which ends with a write. An outage thus counts as one step. */
const STEP_MS = 1_000;

/** The value of the key `limit/raise`. It is stored, so that the wait continues when the keeper changes. */
interface Raise {
  /** The new limit. No consumer has had a lower value during the wait. */
  readonly to: number;
  readonly waitedMs: number;
}

/** Infinity stands for no limit, in both fields. */
interface LimitState {
  readonly limit: number;
  readonly raise?: Raise | undefined;
}

interface StoredState extends LimitState {
  readonly isUnchanged: readonly Condition[];
}

export class QueueLimit {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #raiseKey: string;
  /** The keys `limit` and `limit/raise`. */
  readonly #range: { readonly prefix: string };
  readonly #changes: ChangeSignal;
  /** Undefined until this consumer is the keeper. */
  #followed: FollowedRange | undefined;
  #stepEndsAt = 0;
  /** The progress that a full store has refused. A low limit must not last just because its backlog has filled the store. */
  #unstoredRaise: Raise | undefined;

  constructor(worker: Worker, store: QueueStore) {
    this.#worker = worker;
    this.#store = store;
    this.#raiseKey = `${store.keys.limit}/raise`;
    this.#range = { prefix: store.keys.limit };
    this.#changes = new ChangeSignal(worker.deps.clock);
  }

  /** Resolves when the limit, and any pending raise, is at most `value`. The consumer's record must be stored before. */
  async lowerTo(value: number): Promise<void> {
    if (value === Infinity) return;
    const worker = this.#worker;
    for (;;) {
      const [found] = (await worker.commit(worker.deps.txn().then(get(this.#range)))).results;
      const stored = this.#decode(new Map(found?.entries.map((kv) => [kv.key, kv])));
      const next = lowered(stored, value);
      if (next === undefined || (await worker.commit(this.#replace(stored, next))).ok) return;
    }
  }

  /** Acts as the keeper whenever this consumer is the oldest. Call `onConsumersChanged` after each change of `consumers`. */
  run(consumers: FollowedRange): Promise<never> {
    return this.#worker.repeat(this.#changes, () => (consumers.isKnown ? this.#step(consumers.keys) : undefined));
  }

  onConsumersChanged(): void {
    this.#changes.notify();
  }

  async #step(consumers: ReadonlyMap<string, KeyValue>): Promise<number | undefined> {
    const worker = this.#worker;
    const { clock } = worker.deps;
    if (this.#followed === undefined) {
      if (!this.#isKeeper(consumers)) return undefined;
      this.#followed = worker.follow(this.#range, this.#changes);
      this.#stepEndsAt = clock.now() + STEP_MS;
    }
    if (!this.#followed.isKnown) return undefined;
    const stored = this.#decode(this.#followed.keys);
    const state = { limit: stored.limit, raise: this.#unstoredRaise ?? stored.raise };
    const lowest = lowestOf(consumers, state.limit);
    let next = lowered(state, lowest);
    const conditions: Condition[] = [];
    if (next === undefined && lowest > state.limit) {
      if (state.raise !== undefined && clock.now() < this.#stepEndsAt) return this.#stepEndsAt - clock.now();
      next = advanced(state, lowest);
      // The local list can lack a consumer that has just started.
      conditions.push(cmp({ prefix: this.#store.keys.consumers }).count.equals(consumers.size));
    }
    if (next === undefined) return undefined;
    const result = await commitUnlessFull(worker, this.#replace(stored, next, conditions));
    this.#unstoredRaise = result === undefined ? next.raise : undefined;
    if (next.limit > stored.limit) await this.#store.fillSlots(worker);
    this.#stepEndsAt = clock.now() + STEP_MS;
    return STEP_MS;
  }

  #isKeeper(consumers: ReadonlyMap<string, KeyValue>): boolean {
    const own = consumers.get(this.#store.keys.consumers + this.#worker.lease.id);
    if (own === undefined) return false;
    return !consumers.values().some((kv) => {
      const older = kv.createRevision < own.createRevision ? decodeConsumer(kv.text()) : undefined;
      return older?.globalConcurrency !== undefined && !older.stopping;
    });
  }

  #decode(keys: ReadonlyMap<string, KeyValue>): StoredState {
    const names = [this.#store.keys.limit, this.#raiseKey];
    const [limit, raise] = names.map((key) => keys.get(key));
    const value = parseCount(limit?.text()) ?? Infinity;
    // A consumer of 0.11.0 replaces the limit, and leaves the raise of the former limit behind.
    const isCurrent = limit !== undefined && raise !== undefined && raise.modRevision > limit.modRevision;
    return {
      limit: value,
      raise: isCurrent ? decodeRaise(raise.text(), value) : undefined,
      isUnchanged: names.map((key) => cmp(key).modRevision.equals(keys.get(key)?.modRevision ?? (0 as Revision))),
    };
  }

  #replace(stored: StoredState, { limit, raise }: LimitState, conditions: readonly Condition[] = []) {
    const ops: Op<unknown>[] = [raise === undefined ? del(this.#raiseKey) : put(this.#raiseKey, JSON.stringify(raise))];
    if (limit !== stored.limit) ops.push(this.#store.dispatch({ limit: limit === Infinity ? 0 : limit }));
    return this.#worker.deps
      .txn()
      .if(...stored.isUnchanged, ...conditions)
      .then(...ops);
  }
}

/** A consumer of 0.11.0 has no value in its record, and may rely on the stored `limit`. */
function lowestOf(consumers: ReadonlyMap<string, KeyValue>, limit: number): number {
  let lowest = Infinity;
  for (const kv of consumers.values()) {
    const record = decodeConsumer(kv.text());
    if (record !== undefined) lowest = Math.min(lowest, record.globalConcurrency ?? limit);
  }
  return lowest;
}

/** Lowers the limit to a live consumer's `value`, and cancels a raise beyond it. Returns undefined if neither is needed. */
function lowered({ limit, raise }: LimitState, value: number): LimitState | undefined {
  return value < (raise?.to ?? limit) ? { limit: Math.min(limit, value) } : undefined;
}

/** Starts or continues a raise, because the `lowest` value of the consumers exceeds the limit. */
function advanced({ limit, raise }: LimitState, lowest: number): LimitState {
  if (raise === undefined) return { limit, raise: { to: lowest, waitedMs: 0 } };
  const waitedMs = raise.waitedMs + STEP_MS;
  return waitedMs < RAISE_AFTER_MS ? { limit, raise: { to: raise.to, waitedMs } } : { limit: raise.to };
}

function decodeRaise(text: string, from: number): Raise | undefined {
  const { to, waitedMs } = parseJsonObject(text);
  const limit = decodeLimit(to) ?? from;
  return limit > from && typeof waitedMs === 'number' && waitedMs >= 0 ? { to: limit, waitedMs } : undefined;
}
