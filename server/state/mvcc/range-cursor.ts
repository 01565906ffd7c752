/**
 * Executes a range read in slices, so that it does not block the event loop: select versions, sort, apply the limit,
 * fetch old values and build the result. The cursor reads at a fixed position in history and pins it until done, so
 * concurrent writes and compactions do not change the result.
 */
import { assert } from '../../../common/assert.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { RangeQuery } from '../model/command.ts';
import type { KeyValue, RangeResult, Revision } from '../model/result.ts';
import { isInMemory, type KeyHistory, type PastVersion, type SelectedVersion } from './key-history.ts';
import { exclusiveEnd, isSingleKey } from '../model/key-range.ts';
import type { Pin } from './pins.ts';
import { planRange, type RangePlan } from './range-plan.ts';
import { afterAllOf, RECORD_BYTES, type RevisionRecord } from './revision.ts';
import { SlicedSort } from './sliced-sort.ts';
import type { Store } from './store.ts';

/** Keys that a range read handles per step: well under 1 ms in a small store, 1 to 2 ms with a million keys. */
export const RANGE_SLICE_KEYS = 2048;

/** The heap of a selected key in the growing array and in the runs of a sort, and of an old version's numbers. */
const SELECTED_KEY_BYTES = 20;
const PAST_VERSION_BYTES = 64;
/** The heap of an old version until it is supplied: its entries in the lists of the fetch, and its disk record. */
const MISSING_VERSION_BYTES = 200;
/** The heap of a key in the result. Without its value, the key is a copy. */
const RESULT_KEY_BYTES = 12;
const KEY_COPY_BYTES = 88;

/** What the caller does next. `more`: step(). `missing`: fetch missing() and supply() it. `done`: take result(). */
export type RangeProgress = 'more' | 'missing' | 'done';

type Phase = 'select' | 'fetch' | 'sort' | 'shape';
/**
 * The phases of a range read. Values of old revisions are fetched from disk after sorting and applying the limit. A
 * sort by value needs them first, and uses PHASES_BY_VALUE.
 */
const PHASES: readonly Phase[] = ['select', 'sort', 'fetch', 'shape'];
const PHASES_BY_VALUE: readonly Phase[] = ['select', 'fetch', 'sort', 'shape'];

export class RangeCursor {
  /** The store revision at the time the read was opened, for the response header. */
  readonly revision: number;
  readonly #store: Store;
  readonly #query: RangeQuery;
  readonly #at: Revision;
  #plan: RangePlan;
  readonly #phases: readonly Phase[];
  #phase = 0;
  #pin: Pin | undefined;
  /** The key at which the next step resumes scanning the range for matching keys (the `select` phase). */
  #nextKey: ByteString;
  #count = 0;
  #mayCountRest = true;
  #pastCount = 0;
  #valueBytes = 0;
  #versions: SelectedVersion[] = [];
  #sort: SlicedSort<SelectedVersion> | undefined;
  /** The index of the selected version at which fetching old values or building the result resumes. */
  #walked = 0;
  /** The indexes of the selected versions that the caller must supply. */
  #missing: number[] = [];
  readonly #kvs: KeyValue[] = [];
  #more = false;
  #isClosed = false;

  /**
   * Runs the first step at once, unless `maxKeys` is 0. A small read of current values so completes without holding back
   * compaction.
   */
  constructor(store: Store, query: RangeQuery, at: Revision, maxKeys: number) {
    this.revision = store.revision;
    this.#store = store;
    this.#query = query;
    this.#at = at;
    this.#plan = planRange(query);
    this.#phases = this.#plan.needsValues ? PHASES_BY_VALUE : PHASES;
    this.#nextKey = query.key;
    if (maxKeys === 0 || this.step(maxKeys) !== 'done') this.#pin = store.pins.pin(at.main);
  }

  get progress(): RangeProgress {
    if (this.#missing.length > 0) return 'missing';
    return this.#phase < this.#phases.length ? 'more' : 'done';
  }

  /** The number of key versions collected for the result so far, as a measure of the cursor's memory use. */
  get held(): number {
    return this.#versions.length;
  }

  /** The heap that the cursor uses, without the old versions that it was supplied with. */
  get heapBytes(): number {
    const pastBytes = this.#pastCount * PAST_VERSION_BYTES + this.#missing.length * MISSING_VERSION_BYTES;
    return this.#versions.length * SELECTED_KEY_BYTES + pastBytes + this.resultBytes;
  }

  /** The part of `heapBytes` that the result keeps. */
  get resultBytes(): number {
    return this.#kvs.length * (this.#query.keysOnly ? KEY_COPY_BYTES : RESULT_KEY_BYTES);
  }

  /** False if the caller may supply old versions without their values. */
  get needsValues(): boolean {
    return !this.#query.keysOnly || this.#plan.needsValues;
  }

  /** Returns the stored size of each revision that `missing()` lists. */
  missingBytes(): readonly number[] {
    return this.#missingVersions().map(({ key }) => this.#store.keys.get(key)?.bytesAt(this.#at) ?? 0);
  }

  /** Processes up to `maxKeys` keys. `maxKeys` must be at least 1. */
  step(maxKeys: number): RangeProgress {
    assert(maxKeys >= 1, 'maxKeys must be at least 1', { maxKeys });
    assert(!this.#isClosed, 'step of a closed cursor');
    let left = maxKeys;
    while (left > 0 && this.progress === 'more') left -= this.#run(left);
    if (this.progress === 'done') this.#pin?.release();
    return this.progress;
  }

  /**
   * Returns the next batch of revisions whose values are not in memory. The caller must read them from disk and pass
   * them to `supply`.
   */
  missing(): readonly Revision[] {
    return this.#missingVersions().map(({ modRevision, sub }) => ({ main: modRevision, sub }));
  }

  #missingVersions(): readonly PastVersion[] {
    return this.#missing.map((position) => this.#versions[position] as PastVersion);
  }

  /**
   * Takes the disk records of the revisions that `missing()` listed, in the same order. Compaction keeps the records
   * that an open read needs, so an absent one is a fatal error.
   */
  supply(records: readonly (RevisionRecord | undefined)[]): void {
    assert(records.length === this.#missing.length, 'supplied records do not match missing()', {
      records: records.length,
    });
    this.#missing.forEach((position, index) => {
      const { key, modRevision, sub } = this.#versions[position] as PastVersion;
      const record = records[index];
      const isRight = record?.kv.key === key && record.revision.main === modRevision && record.revision.sub === sub;
      assert(record !== undefined && isRight, 'a kept revision is not on disk', { main: modRevision, sub });
      this.#versions[position] = record.kv;
    });
    this.#missing = [];
  }

  /** Returns the result. Throws unless `progress` is 'done'. */
  result(): RangeResult {
    assert(this.progress === 'done', 'result of an unfinished read');
    return { kvs: this.#kvs, more: this.#more, count: this.#count };
  }

  /** Releases the revision pinned against compaction. Idempotent, and needed only if the cursor is abandoned early. */
  close(): void {
    this.#isClosed = true;
    this.#pin?.release();
  }

  /**
   * Runs the read's current phase (select, sort, fetch or shape) on up to `max` keys, and moves to the next phase when
   * it is done. Returns the work done, in keys.
   */
  #run(max: number): number {
    switch (this.#phases[this.#phase]) {
      case 'select':
        return this.#selectSlice(max);
      case 'fetch':
        return this.#fetchSlice(max);
      case 'sort':
        return this.#sortSlice(max);
      default:
        return this.#shapeSlice(max);
    }
  }

  #nextPhase(): void {
    this.#phase += 1;
    this.#walked = 0;
  }

  #selectSlice(max: number): number {
    if (isSingleKey(this.#query)) {
      const history = this.#store.keys.get(this.#query.key);
      if (history !== undefined) this.#select(history);
      this.#nextPhase();
      return 1;
    }
    let visited = 0;
    let isCounted = false;
    const next = this.#store.scanAt(this.#at, this.#nextKey, exclusiveEnd(this.#query), max, (history) => {
      visited += 1;
      this.#select(history);
      if (this.#mayCountRest && this.#versions.length >= this.#plan.selectMax)
        isCounted = this.#countAfter(history.key);
      return !isCounted;
    });
    if (next === undefined) this.#nextPhase();
    else this.#nextKey = next;
    return visited;
  }

  /**
   * A read that has reached its limit only counts the remaining keys. If it reads the current state and more than a slice
   * remains, the index of the live keys counts them without visiting each. Returns whether it did.
   */
  #countAfter(key: ByteString): boolean {
    this.#mayCountRest = false;
    const { main, sub } = afterAllOf(this.#store.revision);
    if (this.#at.main !== main || this.#at.sub !== sub) return false;
    const rest = this.#store.liveKeys.count(`${key}\0`, exclusiveEnd(this.#query));
    if (rest <= RANGE_SLICE_KEYS) return false;
    this.#count += rest;
    return true;
  }

  #select(history: KeyHistory): void {
    const version = history.at(this.#at);
    if (version === undefined) return;
    this.#count += 1;
    const { filter, selectMax } = this.#plan;
    if (this.#versions.length >= selectMax || (filter !== undefined && !filter(version))) return;
    this.#versions.push(version);
    if (!isInMemory(version)) this.#pastCount += 1;
    if (this.#query.valueBytesMax !== undefined) this.#countValue(history, this.#query.valueBytesMax);
  }

  /** Lowers the limit to the keys selected so far, once their values have `max` bytes. */
  #countValue(history: KeyHistory, max: number): void {
    this.#valueBytes += history.bytesAt(this.#at) - RECORD_BYTES - history.key.length;
    const limit = this.#versions.length;
    if (this.#valueBytes >= max && limit < this.#plan.limit) this.#plan = planRange({ ...this.#query, limit });
  }

  #sortSlice(max: number): number {
    const { isReversed, order, limit } = this.#plan;
    this.#more ||= this.#versions.length > limit;
    if (isReversed) this.#versions.reverse();
    if (order !== undefined && this.#versions.length > 1) {
      this.#sort ??= new SlicedSort(this.#versions, order, limit);
      const sorted = this.#sort.step(max);
      if (sorted === undefined) return max;
      this.#versions = sorted;
    } else if (this.#more) {
      this.#versions.length = limit;
    }
    this.#nextPhase();
    return 0;
  }

  #fetchSlice(max: number): number {
    if (this.#pastCount === 0) {
      this.#nextPhase();
      return 0;
    }
    return this.#walk(max, (version, position) => {
      if (!isInMemory(version)) this.#missing.push(position);
    });
  }

  #shapeSlice(max: number): number {
    const { keysOnly } = this.#query;
    return this.#walk(max, (version) => {
      if (isInMemory(version)) this.#kvs.push(keysOnly ? { ...version, value: '' } : version);
    });
  }

  #walk(max: number, visit: (version: SelectedVersion, position: number) => void): number {
    const until = Math.min(this.#versions.length, this.#walked + max);
    const walked = until - this.#walked;
    for (let position = this.#walked; position < until; position += 1) {
      const version = this.#versions[position];
      if (version !== undefined) visit(version, position);
    }
    this.#walked = until;
    if (until === this.#versions.length) this.#nextPhase();
    return walked;
  }
}
