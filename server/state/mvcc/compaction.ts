/**
 * The physical half of compaction: takes out of memory and disk what no read can reach any more, a few keys at a time,
 * and never what a pinned read needs. Members do it each at its own pace; no answer and no hash tells them apart.
 */
import { assert } from '../../lib/assert.js';
import type { ByteString } from '../../lib/bytes.js';
import type { StateWrite } from '../model/result.js';
import { STRIDE } from './key-history.js';
import { NEVER_COMPACTED } from './revision.js';
import type { Store } from './store.js';

export interface CompactionSlice {
  /**
   * They belong on disk in this order, slice after slice: the older revisions of a key come first, so that no part of
   * it can bring a deleted key back.
   */
  readonly writes: readonly StateWrite[];
  /** Nothing is left of what the compactions so far made unreachable; with pins held it takes another call later. */
  readonly done: boolean;
}

export class Compaction {
  readonly #store: Store;
  /** A rebuilt member does not know how far it came before, and goes through all keys once more. */
  #removedTo = NEVER_COMPACTED;
  #pass: Pass | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /** What the compactions up to this revision made unreachable is gone from memory, and every removal was told. */
  get removedTo(): number {
    return this.#removedTo;
  }

  /** History before this revision may have gaps already. */
  get thinnedTo(): number {
    return this.#pass?.bound ?? this.#removedTo;
  }

  /** Whether a step would get anywhere now. False while pins hold it up. */
  get hasWork(): boolean {
    return this.#pass !== undefined || this.#store.removableTo > this.#removedTo;
  }

  /** Visits up to `max` keys and removes up to `max` versions. */
  step(max: number): CompactionSlice {
    assert(max >= 1, 'a slice without keys', { max });
    if (this.#pass === undefined && this.hasWork) this.#pass = new Pass(this.#store, this.#store.removableTo);
    const writes = this.#pass?.step(max) ?? [];
    if (this.#pass?.isDone === true) {
      this.#removedTo = this.#pass.bound;
      this.#pass = undefined;
    }
    return { writes, done: this.#pass === undefined && this.#removedTo >= this.#store.compactedRevision };
  }
}

/** One walk over all keys. */
class Pass {
  readonly bound: number;
  readonly #store: Store;
  /** Undefined once all keys were walked. */
  #nextKey: ByteString | undefined = '';

  constructor(store: Store, bound: number) {
    this.#store = store;
    this.bound = bound;
  }

  get isDone(): boolean {
    return this.#nextKey === undefined;
  }

  /** Visits up to `max` keys and removes up to `max` versions. A long history takes several steps. */
  step(max: number): readonly StateWrite[] {
    if (this.#nextKey === undefined) return [];
    const writes: StateWrite[] = [];
    const dead: ByteString[] = [];
    let unfinished: ByteString | undefined;
    const next = this.#store.keys.scan(this.#nextKey, undefined, max, (history, key) => {
      const removable = history.removableVersions(this.bound);
      if (removable === 0) return true;
      const room = max - writes.length;
      this.#recordRemovals(history.compact(this.bound, room), writes);
      if (removable > room) unfinished = key;
      else if (history.isGone(this.bound)) dead.push(key);
      return unfinished === undefined;
    });
    this.#nextKey = unfinished ?? next;
    for (const key of dead) this.#store.keys.delete(key);
    return writes;
  }

  /** Counts the versions that `KeyHistory.compact` returned, and adds their deletions to `writes`. */
  #recordRemovals(gone: readonly number[], writes: StateWrite[]): void {
    for (let at = 0; at < gone.length; at += STRIDE) {
      const [main = 0, sub = 0, , bytes = 0] = gone.slice(at, at + STRIDE);
      writes.push({ kind: 'deleteRevision', revision: { main, sub } });
      this.#store.countRemoved(bytes);
    }
  }
}
