/**
 * Physical compaction: incrementally removes the versions that no read can reach from memory and disk, except those
 * that a pinned read needs. Each member proceeds at its own pace, which affects neither responses nor hashes.
 */
import { assert } from '../../../common/assert.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { StateWrite } from '../model/result.ts';
import { STRIDE } from './key-history.ts';
import { NEVER_COMPACTED } from './revision.ts';
import type { Store } from './store.ts';

export interface CompactionSlice {
  /**
   * Deletions to write in this order, after those of earlier compaction steps. A key's older versions come first, so
   * that a crash midway cannot resurrect a deleted key.
   */
  readonly writes: readonly StateWrite[];
  /** Whether physical compaction has finished. It stays false while reads in progress need some old versions. */
  readonly done: boolean;
}

/** One pass over all keys, which removes the versions that a compaction at `bound` made unreachable. */
interface Pass {
  readonly bound: number;
  /** The key at which the next step resumes. */
  readonly nextKey: ByteString;
}

export class Compaction {
  readonly #store: Store;
  /** The revision up to which old versions are removed. It is not stored, so a restart or snapshot rescans all keys. */
  #removedTo = NEVER_COMPACTED;
  #pass: Pass | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  /** The compacted revision up to which `step` has removed all old versions and returned their deletions. */
  get removedTo(): number {
    return this.#removedTo;
  }

  /** The revision below which compaction may already have removed key versions, counting the pass in progress. */
  get prunedTo(): number {
    return this.#pass?.bound ?? this.#removedTo;
  }

  /** Whether `step` can make progress now. False while reads in progress need the remaining old versions. */
  get hasWork(): boolean {
    return this.#pass !== undefined || this.#store.removableTo > this.#removedTo;
  }

  /** Visits up to `max` keys and removes up to `max` versions. A long history takes several steps. */
  step(max: number): CompactionSlice {
    assert(max >= 1, 'max must be at least 1', { max });
    if (this.#pass === undefined && this.hasWork) {
      this.#pass = { bound: this.#store.removableTo, nextKey: '' };
      this.#store.recentDeletions.dropBefore(this.#pass.bound);
    }
    const writes = this.#pass === undefined ? [] : this.#resume(this.#pass, max);
    return { writes, done: this.#pass === undefined && this.#removedTo >= this.#store.compactedRevision };
  }

  #resume({ bound, nextKey }: Pass, max: number): readonly StateWrite[] {
    const writes: StateWrite[] = [];
    const dead: ByteString[] = [];
    let unfinished: ByteString | undefined;
    const next = this.#store.keys.scan(nextKey, undefined, max, (history, key) => {
      const removable = history.removableVersions(bound);
      if (removable === 0) return true;
      const room = max - writes.length;
      this.#recordRemovals(key, history.versions, history.compact(bound, room), writes);
      if (removable > room) unfinished = key;
      else if (history.isGone(bound)) dead.push(key);
      return unfinished === undefined;
    });
    const resumeAt = unfinished ?? next;
    this.#pass = resumeAt === undefined ? undefined : { bound, nextKey: resumeAt };
    if (resumeAt === undefined) this.#removedTo = bound;
    for (const key of dead) this.#store.keys.delete(key);
    return writes;
  }

  /** Counts the versions that `KeyHistory.compact` removed from a key that had `versions`, and adds their deletions to `writes`. */
  #recordRemovals(key: ByteString, versions: number, gone: readonly number[], writes: StateWrite[]): void {
    for (let at = 0; at < gone.length; at += STRIDE) {
      const [main = 0, sub = 0, , bytes = 0] = gone.slice(at, at + STRIDE);
      writes.push({ kind: 'deleteRevision', revision: { main, sub } });
      this.#store.size.remove(key, bytes, versions - 1 - at / STRIDE);
    }
  }
}
