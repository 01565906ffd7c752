/**
 * Follows the instances of a service. After an outage, a caller can reconnect before the healthy instances have
 * registered again, so the mirror retains the expired instances for one TTL, or until new instances replace them.
 */
import {
  type InstanceRecord,
  servicePrefix,
  toInstanceRecord,
  ttlOfInstance,
} from '../../../common/recipes/registry.ts';
import type { StandardSchema } from '../../api/standard-schema.ts';
import type { WatchBatch } from '../../api/watch.ts';
import type { Revision } from '../../core/ids.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { Mirror, type MirrorChange } from '../data/mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';

interface Stored {
  readonly record: InstanceRecord;
  readonly ttl: number;
}

interface Retained extends Stored {
  /** How much longer the instance is retained. Only time with a connection counts. */
  leftMs: number;
}

/** How often the connection is checked. A stream can fall silent and recover without any event. */
export const STALE_CHECK_MS = 500;
/** The most time for the expiries of a disconnect to arrive after it. */
const CATCH_UP_MS_MAX = 3_000;
const RETAINED_MAX = 100_000;

const storedInstance: StandardSchema<unknown, Stored> = {
  '~standard': {
    version: 1,
    vendor: 'quorate',
    validate(value) {
      const record = toInstanceRecord(value);
      if (record === undefined) return { issues: [{ message: 'not an instance' }] };
      return { value: { record, ttl: ttlOfInstance(value) } };
    },
  },
};

export class InstanceMirror extends Mirror<Stored> {
  readonly #clock: Clock;
  readonly #prefix: string;
  readonly #onListChange: () => void;
  #timer: Timer;
  /** The first and the last check that found the latest disconnect. */
  #disconnect = { from: -Infinity, to: -Infinity, isOver: true };
  /** The ready instances from before that disconnect, until their keys change. */
  #survivors = new Map<string, Stored>();
  /** The instances that have expired in that disconnect, while a survivor shows that it was no outage. */
  readonly #expired = new Map<string, Stored>();
  readonly #retained = new Map<string, Retained>();
  /** The IDs of the ready and the retained instances from before that disconnect. Any other ready instance is new. */
  #formerIds = new Set<string>();
  /** Whether there is a new instance for each retained one. The new instances may still expire in the same disconnect. */
  #isReplaced = false;
  /** The instances that have written or removed their keys in the current batch. */
  readonly #active = new Set<string>();

  /** Calls `onListChange` when the result of `instances` may have changed. */
  constructor(deps: RecipeDeps, service: string, onListChange: () => void) {
    super(deps, servicePrefix(service), { value: storedInstance });
    this.#clock = deps.clock;
    this.#prefix = servicePrefix(service);
    this.#onListChange = onListChange;
    this.#timer = deps.clock.setTimer(() => this.#check(), STALE_CHECK_MS);
    onAbort(this.signal, () => this.#timer.cancel());
  }

  /** Whether `instances` may differ from the cluster's list. */
  get isListStale(): boolean {
    return this.stale || (this.#retained.size > 0 && !this.#isReplaced);
  }

  instances(): readonly (InstanceRecord & { readonly id: string })[] {
    const listed = this.#isReplaced ? [...this] : [...this, ...this.#retained];
    return listed.map(([id, { record }]) => ({ id, ...record }));
  }

  protected override take(batch: WatchBatch): Promise<void> {
    this.#active.clear();
    // A snapshot and etcd report no cause, so their deletions count as expiries.
    for (const event of batch.kind === 'events' ? batch.events : []) {
      if (event.kind === 'put') this.#active.add(event.kv.key.slice(this.#prefix.length));
      else if ((event.cause ?? 'leaseExpired') !== 'leaseExpired')
        this.#active.add(event.key.slice(this.#prefix.length));
    }
    return super.take(batch);
  }

  protected override publish(at: Revision, changes: readonly MirrorChange<Stored>[]): void {
    const retainedBefore = this.#retained.size;
    for (const id of this.#active) this.#forget(id);
    for (const { kind, key } of changes) {
      const before = this.#survivors.get(key);
      this.#forget(key);
      if (kind === 'delete' && before !== undefined) this.#expired.set(key, before);
    }
    if (this.#expired.size > 0) this.#retainExpired();
    if (changes.length > 0 || this.#retained.size !== retainedBefore) this.#updateList();
    super.publish(at, changes);
  }

  #updateList(): void {
    const retainedCount = this.#retained.size;
    this.#isReplaced = retainedCount > 0 && this.#countNewInstances() >= retainedCount;
    this.#onListChange();
  }

  #countNewInstances(): number {
    return this.#ready().filter(([id]) => !this.#formerIds.has(id)).length;
  }

  #ready(): readonly (readonly [string, Stored])[] {
    return [...this].filter(([, { record }]) => record.state === 'ready');
  }

  #forget(id: string): void {
    for (const instances of [this.#survivors, this.#expired, this.#retained]) instances.delete(id);
  }

  /** An outage ends all leases of one TTL. If such a lease has survived, the expired instances are dead. */
  #retainExpired(): void {
    const survivedTtl = [...this.#survivors.values()].reduce((least, { ttl }) => Math.min(least, ttl), Infinity);
    for (const [id, stored] of this.#expired) {
      if (this.#canDisconnectEnd(stored.ttl)) {
        if (survivedTtl <= stored.ttl) continue;
        if (this.#retained.size < RETAINED_MAX) this.#retained.set(id, { ...stored, leftMs: stored.ttl });
      }
      this.#expired.delete(id);
    }
  }

  /** Returns whether the latest disconnect was long and recent enough to explain an expiry that arrives now. */
  #canDisconnectEnd(ttl: number): boolean {
    const { from, to } = this.#disconnect;
    const dueAt = Math.max(to + STALE_CHECK_MS, from + ttl) + Math.min(CATCH_UP_MS_MAX, ttl / 3);
    // A lease has at least two thirds of its TTL left when a disconnect begins, and the client detects that late.
    return to - from >= ttl / 3 && this.#clock.now() <= dueAt;
  }

  #check(): void {
    this.#timer = this.#clock.setTimer(() => this.#check(), STALE_CHECK_MS);
    if (this.stale) return this.#extendDisconnect();
    this.#disconnect.isOver = true;
    const retainedBefore = this.#retained.size;
    for (const [id, retained] of this.#retained) {
      retained.leftMs -= STALE_CHECK_MS;
      if (retained.leftMs <= 0) this.#retained.delete(id);
    }
    if (this.#retained.size !== retainedBefore) this.#updateList();
  }

  #extendDisconnect(): void {
    const now = this.#clock.now();
    const { from, to, isOver } = this.#disconnect;
    if (isOver) this.#survivors = new Map(this.#ready());
    // If the connection fails again before the mirror has caught up, the disconnect continues.
    const isNew = isOver && now - to > CATCH_UP_MS_MAX;
    if (isNew) {
      this.#expired.clear();
      if (this.#isReplaced) this.#retained.clear();
      this.#formerIds = new Set([...this.#survivors.keys(), ...this.#retained.keys()]);
    }
    this.#disconnect = { from: isNew ? now : from, to: now, isOver: false };
  }
}
