/**
 * The MVCC store: every key with its history, the store revision and the compacted revision. RevisionWriter modifies it
 * during apply, Compaction removes old versions, and RangeCursor and HashCursor read it.
 */
import { assert } from '../../lib/assert.js';
import type { ByteString } from '../../lib/bytes.js';
import { GrantTable } from '../grant/grant-table.js';
import { LeaseTable } from '../lease/lease-table.js';
import { type Refusal, refuse } from '../model/refusal.js';
import type { KeyValue } from '../model/result.js';
import type { KeyHistory } from './key-history.js';
import { endOf, isSingleKey, type KeyRange } from '../model/key-range.js';
import { Pins } from './pins.js';
import { FIRST_REVISION, NEVER_COMPACTED, storedBytes } from './revision.js';
import { SortedKeys } from '../../lib/sorted-keys.js';

export interface StorePoint {
  readonly revision: number;
  /** -1 if the store was never compacted. */
  readonly compactedRevision: number;
}

const liveOf = (history: KeyHistory): KeyValue | undefined => history.live;

export class Store {
  /** The history of every key. Deleted keys remain until compaction removes their tombstones. */
  readonly keys = new SortedKeys<KeyHistory>();
  readonly pins = new Pins();
  readonly leases = new LeaseTable();
  readonly grants = new GrantTable();
  #revision: number;
  #compactedRevision: number;
  #bytes = 0;
  #liveBytes = 0;
  #liveKeyCount = 0;
  #versions = 0;

  constructor(point: StorePoint = { revision: FIRST_REVISION, compactedRevision: NEVER_COMPACTED }) {
    const { revision, compactedRevision } = point;
    assert(revision >= FIRST_REVISION, 'a store starts at revision 1', { revision });
    assert(compactedRevision <= revision, 'compacted beyond the store revision', { compactedRevision, revision });
    this.#revision = revision;
    this.#compactedRevision = compactedRevision;
  }

  get revision(): number {
    return this.#revision;
  }

  get compactedRevision(): number {
    return this.#compactedRevision;
  }

  /** The estimated disk size of all keys and values, including old versions that are not removed yet. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The estimated disk size of the current versions of existing keys: `bytes` without old versions and tombstones. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** The number of keys that exist now. */
  get liveKeyCount(): number {
    return this.#liveKeyCount;
  }

  /** The number of versions that a later put or delete has replaced, and that compaction has not removed yet. */
  get oldVersions(): number {
    return this.#versions - this.keys.size;
  }

  /** Adds a new version to the size counters. `before` is the version that it replaces, if the key existed. */
  countWrite(kv: KeyValue, before: KeyValue | undefined): void {
    const bytes = storedBytes(kv);
    this.#bytes += bytes;
    this.#versions += 1;
    if (kv.version > 0) this.#liveBytes += bytes;
    if (before !== undefined) this.#liveBytes -= storedBytes(before);
    this.#liveKeyCount += Number(kv.version > 0) - Number(before !== undefined);
  }

  /** Records that compaction has removed one version, which took `bytes` on disk. */
  countRemoved(bytes: number): void {
    this.#bytes -= bytes;
    this.#versions -= 1;
  }

  /** Sets the store revision, which must increase by exactly one for each request that writes. */
  advance(revision: number): void {
    assert(revision === this.#revision + 1, 'revision skipped', { from: this.#revision, to: revision });
    this.#revision = revision;
  }

  live(key: ByteString): KeyValue | undefined {
    return this.keys.get(key)?.live;
  }

  /** Visits the keys of the range that exist now, in order, until `visit` returns false. */
  everyLive(range: KeyRange, visit: (kv: KeyValue, history: KeyHistory) => boolean): void {
    if (isSingleKey(range)) {
      const history = this.keys.get(range.key);
      if (history?.live !== undefined) visit(history.live, history);
      return;
    }
    this.keys.scanLive(range.key, endOf(range), liveOf, visit);
  }

  /** Counts the keys of the range that exist now, and stops at `max`. */
  countLive(range: KeyRange, max: number): number {
    let count = 0;
    this.everyLive(range, () => (count += 1) < max);
    return count;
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
