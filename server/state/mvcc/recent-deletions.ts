/**
 * The most recently deleted keys, in the order of their deletion. A read at a recent revision sees the live keys and
 * some of these, so it need not visit the keys that were deleted earlier.
 */
import { countLeading } from '../../lib/binary-search.ts';
import type { Revision } from '../model/result.ts';
import type { KeyHistory } from './key-history.ts';
import { afterAllOf } from './revision.ts';

/** The list has at most twice this many entries. A read from before the oldest one visits every deleted key. */
export const RECENT_DELETIONS = 4_096;

export class RecentDeletions {
  #histories: KeyHistory[] = [];
  #revisions: number[] = [];
  /** The list has every deletion after this revision. */
  #completeAfter: number;

  constructor(revision: number) {
    this.#completeAfter = revision;
  }

  add(history: KeyHistory, revision: number): void {
    this.#histories.push(history);
    if (this.#revisions.push(revision) >= 2 * RECENT_DELETIONS) this.#dropOldest(RECENT_DELETIONS);
  }

  /** Returns the keys that were deleted after the position `at`, or undefined if the list lacks some of them. */
  after(at: Revision): readonly KeyHistory[] | undefined {
    const seen = at.sub === afterAllOf(at.main).sub ? at.main : at.main - 1;
    return seen < this.#completeAfter ? undefined : this.#histories.slice(this.#countUpTo(seen));
  }

  /** Drops the deletions before `revision`, so that the list does not keep compacted keys in memory. */
  dropBefore(revision: number): void {
    this.#dropOldest(this.#countUpTo(revision - 1));
  }

  #countUpTo(revision: number): number {
    return countLeading(this.#revisions.length, (at) => (this.#revisions[at] ?? 0) <= revision);
  }

  #dropOldest(count: number): void {
    this.#completeAfter = this.#revisions[count - 1] ?? this.#completeAfter;
    this.#histories = this.#histories.slice(count);
    this.#revisions = this.#revisions.slice(count);
  }
}
