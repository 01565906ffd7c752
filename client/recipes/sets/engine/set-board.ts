/** A worker's view of a set: its workers, and the owner and failure of each item. An update visits only what has changed. */
import {
  decodeFailure,
  decodeWorker,
  FAILURES,
  type ItemFailure,
  OWNERS,
  type WorkerRecord,
  WORKERS,
} from '../../../../common/recipes/sets.ts';
import type { LeaseId } from '../../../core/ids.ts';
import type { KeyValue } from '../../../wire/key-value.ts';
import type { Workers } from './expected-workers.ts';
import { FreeItems, type Origin } from './free-items.ts';
import type { ItemSource, SetSpec } from './item-source.ts';
import { failureKey, ownerKey } from './set-keys.ts';

export interface StoredFailure extends ItemFailure {
  readonly lease: LeaseId | undefined;
  /** When this worker first saw the failure. */
  readonly seenAt: number;
  /** The key has gone with the lease of its worker. The item's owner writes it again. */
  readonly isOrphan: boolean;
}

export interface Entry {
  /** Whether the source has the item. Only such items count. */
  readonly exists: boolean;
  readonly owner: KeyValue | undefined;
  readonly failure: StoredFailure | undefined;
  /** Whether the item has a failure, or hangs on a worker. It then counts in no share. */
  readonly isFailing: boolean;
  /** Why the item is free, or was free last. */
  readonly origin: Origin;
}

export interface Load {
  healthy: number;
  failing: number;
}

/** How long an orphan counts. A worker that has joined since does not know it, so the views differ for this long. */
const ORPHAN_MS = 5_000;
/** An item that gets an owner after this long is part of a backlog. */
const BACKLOG_MS = 1_000;
const NO_ENTRY: Entry = { exists: false, owner: undefined, failure: undefined, isFailing: false, origin: 'left' };
const NO_LOAD: Readonly<Load> = { healthy: 0, failing: 0 };

export class SetBoard {
  /** All items. */
  readonly total: Load = { healthy: 0, failing: 0 };
  /** The healthy items without an owner. `fresh` has those of a work set that no replacement of a worker is due to take. */
  readonly free: FreeItems;
  readonly fresh: FreeItems;
  readonly freeFailing: FreeItems;
  /** The workers that agree with this one on the items. The object is replaced after each change. */
  workers: Workers = new Map();
  /** The record of the oldest worker, even if it does not agree. */
  oldest: WorkerRecord | undefined;
  /** The last time at which an item of a backlog got an owner, or a worker changed its record. */
  activeAt = 0;
  readonly #spec: SetSpec;
  readonly #entries = new Map<string, Entry>();
  readonly #loads = new Map<LeaseId | undefined, Load>();
  readonly #workerKeys = new Map<string, KeyValue>();
  #hung: ReadonlySet<string> = new Set();
  /** When each orphan is forgotten, earliest first. */
  readonly #orphans = new Map<string, number>();
  #hasChangedWorkers = false;
  readonly #changedKeys = new Set<string>();
  readonly #changedItems = new Set<string>();
  #isLoaded = false;

  constructor(spec: SetSpec) {
    this.#spec = spec;
    this.free = new FreeItems(spec.compare);
    this.fresh = new FreeItems(spec.compare);
    this.freeFailing = new FreeItems(spec.compare);
  }

  /** The time at which `update` is due even without a change. */
  get expiresAt(): number {
    const [first = Infinity] = this.#orphans.values();
    return first;
  }

  entry(id: string): Entry {
    return this.#entries.get(id) ?? NO_ENTRY;
  }

  ids(): readonly string[] {
    return [...this.#entries].flatMap(([id, { exists }]) => (exists ? id : []));
  }

  loadOf(worker: LeaseId): Readonly<Load> {
    return this.#loads.get(worker) ?? NO_LOAD;
  }

  /** Returns the number of items of each owner, including the owners that are no workers. */
  ownedCounts(): readonly number[] {
    return [...this.#loads.values()].map(({ healthy, failing }) => healthy + failing);
  }

  /** Whether the other workers leave this one out of the shares. */
  isSuspect(worker: LeaseId): boolean {
    return this.workers.get(worker)?.stalled === true && this.isOtherHealthy(worker);
  }

  /** Whether another worker is not blamed, and not all of its items are failing. */
  isOtherHealthy(worker: LeaseId): boolean {
    for (const [id, { stalled }] of this.workers) {
      const { healthy, failing } = this.loadOf(id);
      if (id !== worker && stalled !== true && (healthy > 0 || failing === 0)) return true;
    }
    return false;
  }

  keyChanged(key: string): void {
    this.#changedKeys.add(key);
  }

  itemChanged(id: string): void {
    this.#changedItems.add(id);
  }

  /** Applies the changes since the last call, and returns the items that they concern. */
  update(keys: ReadonlyMap<string, KeyValue>, source: ItemSource, now: number): readonly string[] {
    for (const key of this.#changedKeys) this.#readKey(key, keys.get(key));
    this.#changedKeys.clear();
    if (this.#hasChangedWorkers) this.#readWorkers(now);
    for (const [id, endsAt] of this.#orphans) {
      if (endsAt > now) break;
      this.#changedItems.add(id);
    }
    const ids = [...this.#changedItems];
    this.#changedItems.clear();
    for (const id of ids) this.#replace(id, this.#readItem(id, keys, source.has(id), now), now);
    this.#isLoaded = true;
    return ids;
  }

  #readKey(key: string, kv: KeyValue | undefined): void {
    const path = key.slice(this.#spec.prefix.length);
    for (const directory of [OWNERS, FAILURES])
      if (path.startsWith(directory)) this.#changedItems.add(path.slice(directory.length));
    if (!path.startsWith(WORKERS)) return;
    this.#hasChangedWorkers = true;
    if (kv === undefined) this.#workerKeys.delete(key);
    else this.#workerKeys.set(key, kv);
  }

  #readWorkers(now: number): void {
    const { count, prefix } = this.#spec.fields;
    const all = [...this.#workerKeys.values()]
      .sort((a, b) => b.createRevision - a.createRevision)
      .flatMap((kv) => (kv.lease === undefined ? [] : { id: kv.lease, record: decodeWorker(kv.text()) }));
    const agrees = (record: WorkerRecord): boolean => record.count === count && record.prefix === prefix;
    this.workers = new Map(all.flatMap(({ id, record }) => (record && agrees(record) ? [[id, record]] : [])));
    this.oldest = all.at(-1)?.record;
    this.activeAt = now;
    this.#hasChangedWorkers = false;
    const hung = new Set([...this.workers.values()].flatMap((record) => record.hung ?? []));
    for (const id of [...hung, ...this.#hung]) if (hung.has(id) !== this.#hung.has(id)) this.#changedItems.add(id);
    this.#hung = hung;
  }

  #readItem(id: string, keys: ReadonlyMap<string, KeyValue>, exists: boolean, now: number): Entry {
    const { prefix } = this.#spec;
    const before = this.entry(id);
    const owner = keys.get(ownerKey(prefix, id));
    const failure = this.#readFailure(id, keys, exists, now);
    if (failure?.isOrphan !== true) this.#orphans.delete(id);
    else if (!this.#orphans.has(id)) this.#orphans.set(id, now + ORPHAN_MS);
    const hasWaited = [this.free, this.freeFailing].some((items) => items.isFreeSince(id, now - BACKLOG_MS));
    if (owner !== undefined && hasWaited) this.activeAt = now;
    const isFailing = failure !== undefined || this.#hung.has(id);
    return { exists, owner, failure, isFailing, origin: this.#originAfter(before) };
  }

  #originAfter({ exists, owner, origin }: Entry): Origin {
    if (owner !== undefined) return this.#isWorker(owner.lease) ? 'released' : 'left';
    return this.#isLoaded && !exists ? 'added' : origin;
  }

  #readFailure(
    id: string,
    keys: ReadonlyMap<string, KeyValue>,
    exists: boolean,
    now: number,
  ): StoredFailure | undefined {
    const kv = keys.get(failureKey(this.#spec.prefix, id));
    const before = this.entry(id).failure;
    if (kv === undefined) {
      const isForgotten = (this.#orphans.get(id) ?? Infinity) <= now;
      const hasLostLease = exists && before?.lease !== undefined && !this.#isWorker(before.lease);
      return hasLostLease && !isForgotten ? { ...before, isOrphan: true } : undefined;
    }
    const failure = decodeFailure(kv.text());
    if (failure === undefined) return undefined;
    const seenAt = before !== undefined && before.failures === failure.failures ? before.seenAt : now;
    return { ...failure, lease: kv.lease, seenAt, isOrphan: false };
  }

  #isWorker(lease: LeaseId | undefined): boolean {
    return lease !== undefined && this.workers.has(lease);
  }

  #replace(id: string, entry: Entry, now: number): void {
    const { exists, owner, failure, isFailing, origin } = entry;
    this.#count(this.entry(id), -1);
    this.#count(entry, 1);
    if (exists || owner !== undefined || failure !== undefined) this.#entries.set(id, entry);
    else this.#entries.delete(id);
    const isFree = exists && owner === undefined;
    const isFresh = origin !== 'left' && !this.#spec.policy.waitsForPlan;
    const place = (items: FreeItems, belongs: boolean): void =>
      belongs ? items.add(id, origin, now) : items.delete(id);
    place(this.free, isFree && !isFailing);
    place(this.fresh, isFree && !isFailing && isFresh);
    place(this.freeFailing, isFree && isFailing);
  }

  #count({ exists, owner, isFailing }: Entry, by: 1 | -1): void {
    if (!exists) return;
    const state = isFailing ? 'failing' : 'healthy';
    this.total[state] += by;
    if (owner === undefined) return;
    const load = this.#loads.get(owner.lease) ?? { ...NO_LOAD };
    load[state] += by;
    if (load.healthy + load.failing > 0) this.#loads.set(owner.lease, load);
    else this.#loads.delete(owner.lease);
  }
}
