/**
 * The MVCC store: every key with its history, the store revision and the compacted revision. RevisionWriter modifies it
 * during apply, Compaction removes old versions, and RangeCursor and HashCursor read it.
 */
import { assert } from '../../../common/assert.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import { GrantTable } from '../grant/grant-table.ts';
import { LeaseTable, ownerOfLease } from '../lease/lease-table.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { KeyValue, Revision } from '../model/result.ts';
import { KeyHistory } from './key-history.ts';
import { exclusiveEnd, isSingleKey, type KeyRange } from '../model/key-range.ts';
import { Pins } from './pins.ts';
import { RecentDeletions } from './recent-deletions.ts';
import { FIRST_REVISION, NEVER_COMPACTED } from './revision.ts';
import { StoreSize } from './store-size.ts';
import { SortedKeys } from '../../lib/sorted-keys.ts';

export interface StorePoint {
  readonly revision: number;
  /** -1 if the store was never compacted. */
  readonly compactedRevision: number;
}

export class Store {
  /** The history of every key. Deleted keys remain until compaction removes their tombstones. */
  readonly keys = new SortedKeys<KeyHistory>();
  readonly size = new StoreSize();
  readonly recentDeletions: RecentDeletions;
  readonly pins = new Pins();
  readonly leases = new LeaseTable();
  readonly grants = new GrantTable((id) => ownerOfLease(this.leases.get(id)));
  /** The cluster's feature level, which the state machine sets. */
  level = 0;
  #liveKeys = new SortedKeys<KeyHistory>();
  #revision: number;
  #compactedRevision: number;
  #firstRevision = Infinity;

  constructor(point: StorePoint = { revision: FIRST_REVISION, compactedRevision: NEVER_COMPACTED }) {
    const { revision, compactedRevision } = point;
    assert(revision >= FIRST_REVISION, 'a store starts at revision 1', { revision });
    assert(compactedRevision <= revision, 'compacted beyond the store revision', { compactedRevision, revision });
    this.#revision = revision;
    this.#compactedRevision = compactedRevision;
    this.recentDeletions = new RecentDeletions(revision);
  }

  get revision(): number {
    return this.#revision;
  }

  get compactedRevision(): number {
    return this.#compactedRevision;
  }

  /** The revision of the oldest write that this store has loaded or applied. A cluster can start at any revision. */
  get firstRevision(): number {
    return Math.min(this.#firstRevision, this.#revision);
  }

  /** The estimated heap that the keys, their history, the leases and the locks take. */
  get heapBytes(): number {
    return this.size.liveHeapBytes + this.size.historyHeapBytes + this.leases.heapBytes + this.grants.heapBytes;
  }

  /** The keys that exist now. They have their own index, so that deleted keys cost a range operation no time. */
  get liveKeys(): Pick<SortedKeys<KeyHistory>, 'size' | 'scan' | 'count'> {
    return this.#liveKeys;
  }

  /** Adds the newest version of a key, and returns the key's history. Pass `known` if the key has one already. */
  write(kv: KeyValue, sub: number, known: KeyHistory | undefined): KeyHistory {
    const existed = known?.live !== undefined;
    const history = this.load(kv, sub, known);
    if (kv.version === 0) {
      this.#liveKeys.delete(kv.key);
      this.recentDeletions.add(history, kv.modRevision);
    } else if (!existed) this.#liveKeys.set(kv.key, history);
    return history;
  }

  /** Like `write`, for a version that is loaded from disk. Call `finishLoading` after the last one. */
  load(kv: KeyValue, sub: number, known: KeyHistory | undefined): KeyHistory {
    this.#firstRevision = Math.min(this.#firstRevision, kv.modRevision);
    const before = known?.live;
    const history = known ?? new KeyHistory(kv, sub);
    if (known === undefined) this.keys.set(kv.key, history);
    else known.append(kv, sub);
    this.leases.move(kv.key, before?.lease ?? 0n, kv.lease);
    this.size.add(kv, before, history.versions);
    return history;
  }

  finishLoading(): void {
    this.#liveKeys = this.keys.filter((history) => history.live !== undefined);
  }

  /** Sets the store revision, which must increase by exactly one for each request that writes. */
  advance(revision: number): void {
    assert(revision === this.#revision + 1, 'revision skipped', { from: this.#revision, to: revision });
    this.#revision = revision;
  }

  live(key: ByteString): KeyValue | undefined {
    return this.#liveKeys.get(key)?.live;
  }

  /** Visits the keys of the range that exist now, in order, until `visit` returns false. */
  everyLive(range: KeyRange, visit: (kv: KeyValue, history: KeyHistory) => boolean): void {
    if (isSingleKey(range)) {
      const history = this.#liveKeys.get(range.key);
      if (history?.live !== undefined) visit(history.live, history);
      return;
    }
    this.#liveKeys.scan(range.key, exclusiveEnd(range), Infinity, (history) =>
      visit(history.live as KeyValue, history),
    );
  }

  /** Counts the keys of the range that exist now. */
  countLive(range: KeyRange): number {
    return isSingleKey(range)
      ? Number(this.live(range.key) !== undefined)
      : this.#liveKeys.count(range.key, exclusiveEnd(range));
  }

  /**
   * Like `keys.scan`, but may skip the keys that do not exist at the position `at`. If `at` is recent, it visits only
   * live keys, up to `max`, and the keys between them that were deleted after `at`.
   */
  scanAt(
    at: Revision,
    from: ByteString,
    end: ByteString | undefined,
    max: number,
    visit: (history: KeyHistory, key: ByteString) => boolean,
  ): ByteString | undefined {
    const deleted = this.recentDeletions.after(at);
    if (deleted?.length === 0) return this.#liveKeys.scan(from, end, max, visit);
    if (deleted === undefined || this.keys.count(from, end) - this.#liveKeys.count(from, end) <= deleted.length)
      return this.keys.scan(from, end, max, visit);
    const histories = new Set<KeyHistory>();
    const next = this.#liveKeys.scan(from, end, max, (history) => histories.add(history).size > 0);
    const stop = next ?? end;
    for (const history of deleted)
      if (history.key >= from && (stop === undefined || history.key < stop)) histories.add(history);
    const sorted = [...histories].sort((a, b) => compareByteStrings(a.key, b.key));
    return sorted.slice(0, max).every((history) => visit(history, history.key))
      ? (sorted[max]?.key ?? next)
      : undefined;
  }

  /** Rejects a read above the current or below the compacted revision. 0 or less means the current revision. */
  checkReadable(revision: number): Refusal | undefined {
    if (revision > this.#revision) return refuse('FUTURE_REVISION', `${revision}, the store is at ${this.#revision}`);
    return revision > 0 && revision < this.#compactedRevision ? this.#compacted(revision) : undefined;
  }

  /** Like `checkReadable`, for a range in a txn. As in etcd, a negative revision below the compacted one fails too. */
  checkReadableInTxn(revision: number): Refusal | undefined {
    if (revision < 0 && revision < this.#compactedRevision) return this.#compacted(revision);
    return this.checkReadable(revision);
  }

  /** Sets the compacted revision, which affects reads at once. Compaction removes the old versions later. */
  compact(revision: number): Refusal | undefined {
    if (revision <= this.#compactedRevision) return this.#compacted(revision);
    const refusal = this.checkReadable(revision);
    if (refusal === undefined) this.#compactedRevision = revision;
    return refusal;
  }

  /**
   * The revision up to which old versions may be removed now. It stays one below the oldest revision being read,
   * because a read in a transaction may be positioned between two writes of its revision.
   */
  get removableTo(): number {
    return Math.min(this.#compactedRevision, this.pins.lowest() - 1);
  }

  #compacted(revision: number): Refusal {
    return refuse('COMPACTED', `${revision}, compacted up to ${this.#compactedRevision}`);
  }
}
