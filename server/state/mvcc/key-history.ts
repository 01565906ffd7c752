/**
 * The versions of one key. The newest version is fully in memory. Of older versions, only the numbers needed to find,
 * filter and sort them are. A key with a single version costs only this object and its KeyValue.
 *
 *    put@4  put@6  delete@7  put@9       older: [4,0,1,50,  6,0,2,50,  7,0,0,49]     latest: put@9, version 1
 *
 * Each older version is four numbers: main, sub, version (0 for a tombstone) and stored bytes. The put that created the
 * key is (version - 1) entries earlier. If compaction has removed that put, #firstCreated holds its revision.
 */
import { countLeading } from '../../lib/binary-search.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { KeyValue, Revision } from '../model/result.ts';
import { ChunkedNumbers } from './chunked-numbers.ts';
import { isVisibleAt, storedBytes } from './revision.ts';

/** An older version of a key. Its value and lease must be fetched from disk. */
export interface PastVersion {
  readonly key: ByteString;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly sub: number;
}

export type SelectedVersion = KeyValue | PastVersion;

export function isInMemory(version: SelectedVersion): version is KeyValue {
  return 'value' in version;
}

/** Array elements per older version of a key: main revision, sub-revision, version number and stored size in bytes. */
export const STRIDE = 4;
/**
 * A history with more older versions than this is stored in chunks of this many versions. The list of chunks would reach
 * V8's array limit at 7 billion versions of one key, which need more than 200 GiB of heap.
 */
const HISTORY_CHUNK_VERSIONS = 64;
/** Up to this many older versions are stored in an array without spare capacity. */
const EXACT_VERSIONS = 8;

export class KeyHistory {
  #latest: KeyValue;
  #sub: number;
  #older: number[] | ChunkedNumbers | undefined;
  /** The createRevision of the oldest retained version, since compaction may have removed the creating put. */
  #firstCreated = 0;

  constructor(latest: KeyValue, sub: number) {
    this.#latest = latest;
    this.#sub = sub;
  }

  get key(): ByteString {
    return this.#latest.key;
  }

  /** The current version, or undefined if the key is deleted. */
  get live(): KeyValue | undefined {
    return this.#latest.version === 0 ? undefined : this.#latest;
  }

  /** The revision of the newest version, which may be a tombstone. */
  get modRevision(): number {
    return this.#latest.modRevision;
  }

  /** Returns the revision of the oldest retained write after `revision`, which must be below `modRevision`. */
  firstChangeAfter(revision: number): number {
    return this.#mainOf(countLeading(this.#olderCount, (entry) => this.#number(entry, 0) <= revision));
  }

  /** The number of versions, including the newest. */
  get versions(): number {
    return this.#olderCount + 1;
  }

  /** Adds the newest version, whose revision must be the highest so far. `kv.version` is 0 for a tombstone. */
  append(kv: KeyValue, sub: number, chunkVersions = HISTORY_CHUNK_VERSIONS): void {
    const { modRevision, version, createRevision } = this.#latest;
    const bytes = storedBytes(this.#latest);
    if (this.#older === undefined) {
      this.#older = [modRevision, this.#sub, version, bytes];
      this.#firstCreated = createRevision;
    } else if (Array.isArray(this.#older) && this.#older.length < chunkVersions * STRIDE) {
      // A `push` would reserve room for four more versions, which most keys with a short history never get.
      if (this.#olderCount < EXACT_VERSIONS) this.#older = this.#older.concat(modRevision, this.#sub, version, bytes);
      else this.#older.push(modRevision, this.#sub, version, bytes);
    } else {
      if (Array.isArray(this.#older)) this.#older = new ChunkedNumbers(this.#older);
      this.#older.push(modRevision);
      this.#older.push(this.#sub);
      this.#older.push(version);
      this.#older.push(bytes);
    }
    this.#latest = kv;
    this.#sub = sub;
  }

  /** Returns the version that a read at position `at` sees, or undefined if the key does not exist there. */
  at(at: Revision): SelectedVersion | undefined {
    if (isVisibleAt(at, this.#latest.modRevision, this.#sub)) return this.live;
    const entry = this.#olderAt(at);
    const version = this.#number(entry, 2);
    if (entry < 0 || version === 0) return undefined;
    return {
      key: this.key,
      createRevision: this.#createdAt(entry),
      modRevision: this.#number(entry, 0),
      version,
      sub: this.#number(entry, 1),
    };
  }

  /**
   * Visits the versions and tombstones from the position `at` backward, until `visit` returns false. Without `at`, it
   * starts at the newest one.
   */
  visitVersions(at: Revision | undefined, visit: (main: number, sub: number, bytes: number) => boolean): void {
    const hasLatest = at === undefined || isVisibleAt(at, this.#latest.modRevision, this.#sub);
    if (hasLatest && !visit(this.#latest.modRevision, this.#sub, storedBytes(this.#latest))) return;
    for (let entry = hasLatest ? this.#olderCount - 1 : this.#olderAt(at); entry >= 0; entry -= 1)
      if (!visit(this.#number(entry, 0), this.#number(entry, 1), this.#number(entry, 3))) return;
  }

  /** Returns the stored size of the version that a read at position `at` sees, or 0 if the key does not exist there. */
  bytesAt(at: Revision): number {
    if (isVisibleAt(at, this.#latest.modRevision, this.#sub))
      return this.live === undefined ? 0 : storedBytes(this.#latest);
    const entry = this.#olderAt(at);
    return entry < 0 || this.#number(entry, 2) === 0 ? 0 : this.#number(entry, 3);
  }

  /**
   * Whether a compaction at revision `bound` keeps the write at (main, sub). It keeps every write at or after `bound`.
   * It also keeps the newest earlier write, unless that is a tombstone or the key was written at `bound`. A delete at
   * exactly `bound` stays until the next compaction, so that a watch from `bound` sees it.
   */
  keeps({ main, sub }: Revision, bound: number): boolean {
    if (main >= bound) return true;
    const first = this.#firstKept(bound);
    return first <= this.#olderCount && this.#mainOf(first) === main && this.#subOf(first) === sub;
  }

  /** Returns the number of versions that a compaction at `bound` still has to remove. */
  removableVersions(bound: number): number {
    return this.#firstKept(bound);
  }

  /**
   * Removes up to `maxVersions` of the oldest versions that a compaction at revision `bound` does not keep. Returns
   * them oldest first, as four numbers each: main and sub revision, version, stored bytes. If the key is deleted and
   * its tombstone is among them, the caller must discard this history.
   */
  compact(bound: number, maxVersions = Infinity, chunkVersions = HISTORY_CHUNK_VERSIONS): readonly number[] {
    const count = Math.min(this.#firstKept(bound), maxVersions);
    if (count === 0) return [];
    const older = this.#older ?? [];
    const remaining = this.#olderCount - count;
    const gone = older.slice(0, count * STRIDE);
    if (remaining < 0) gone.push(this.#latest.modRevision, this.#sub, 0, storedBytes(this.#latest));
    this.#firstCreated = this.#createdAt(count);
    if (remaining > chunkVersions && !Array.isArray(older)) older.dropFirst(count * STRIDE);
    else this.#older = remaining > 0 ? older.slice(count * STRIDE) : undefined;
    return gone;
  }

  /**
   * Returns the lowest revision at which a compaction removes a version, and the version's stored size. Versions are
   * indexed oldest first. Returns undefined for the current version of an existing key.
   */
  removalOf(entry: number): { readonly revision: number; readonly bytes: number } | undefined {
    const after = this.#mainOf(entry) + 1;
    if (entry >= this.#olderCount) return this.live ? undefined : { revision: after, bytes: storedBytes(this.#latest) };
    const isTombstone = this.#number(entry, 2) === 0;
    return { revision: isTombstone ? after : Math.max(after, this.#mainOf(entry + 1)), bytes: this.#number(entry, 3) };
  }

  /** Whether a compaction at `bound` removes the key entirely, because it was deleted before `bound`. */
  isGone(bound: number): boolean {
    return this.#latest.version === 0 && this.#latest.modRevision < bound;
  }

  get #olderCount(): number {
    return (this.#older?.length ?? 0) / STRIDE;
  }

  /** Returns the index of the newest older version that is visible at position `at`, or -1 if there is none. */
  #olderAt(at: Revision): number {
    const isVisible = (older: number): boolean => isVisibleAt(at, this.#number(older, 0), this.#number(older, 1));
    return countLeading(this.#olderCount, isVisible) - 1;
  }

  /**
   * Returns the index of the oldest version that a compaction at revision `bound` keeps. Versions are indexed oldest
   * first: those in #older, then #latest.
   */
  #firstKept(bound: number): number {
    const isLatestBefore = this.#latest.modRevision < bound;
    const before = countLeading(this.#olderCount, (entry) => this.#number(entry, 0) < bound) + (isLatestBefore ? 1 : 0);
    if (before === 0 || (before <= this.#olderCount && this.#mainOf(before) === bound)) return before;
    const newest = before - 1;
    const isTombstone = isLatestBefore ? this.#latest.version === 0 : this.#number(newest, 2) === 0;
    return isTombstone ? before : newest;
  }

  #createdAt(entry: number): number {
    const version = this.#number(entry, 2);
    if (version === 0) return 0;
    const creation = entry - (version - 1);
    return creation >= 0 ? this.#number(creation, 0) : this.#firstCreated;
  }

  #mainOf(entry: number): number {
    return entry < this.#olderCount ? this.#number(entry, 0) : this.#latest.modRevision;
  }

  #subOf(entry: number): number {
    return entry < this.#olderCount ? this.#number(entry, 1) : this.#sub;
  }

  #number(entry: number, field: 0 | 1 | 2 | 3): number {
    const index = entry * STRIDE + field;
    return (Array.isArray(this.#older) ? this.#older[index] : this.#older?.get(index)) ?? 0;
  }
}
