/**
 * A rolling hash over the whole replicated state, for every applied index: a sum of what each write of each entry adds
 * (codec/write-term.ts).
 *
 * Invariant: two members whose sums have one origin have the same sum at every index, as long as they apply the same. Batches, restarts, snapshots and the order of writes within an entry change nothing; and what a compaction
 * removes, which members do each at its own pace, is no part of it.
 */
import type { LogIndex } from '../raft/types.js';

/** What has been applied, summed up. */
export interface StateSum {
  /** 0: counted since the cluster was founded. Else drawn by the member that began to count later. Others cannot be compared. */
  readonly origin: number;
  readonly sum: number;
}

/** The state after one entry of a batch. */
export interface EntryEnd {
  /** How many writes of the batch came up to here. */
  readonly writes: number;
  readonly revision: number;
}

/** How many indexes back a sum is known: whoever asks may be behind by what was applied while its question travelled. */
const RECENT = 8192;

export class StateSums {
  #origin = 0;
  #sum = 0;
  #index: LogIndex = 0;
  /** The first one of those without a gap that end at `index`. */
  #oldest: LogIndex = 0;
  /** By index, modulo RECENT. */
  readonly #sums = new Uint32Array(RECENT);
  readonly #revisions = new Float64Array(RECENT);

  /** The last one that is known. */
  get index(): LogIndex {
    return this.#index;
  }

  get latest(): StateSum {
    return { origin: this.#origin, sum: this.#sum };
  }

  /** Undefined: not applied yet, or too long ago. */
  at(index: LogIndex): StateSum | undefined {
    return this.#knows(index) ? { origin: this.#origin, sum: this.#sums[index % RECENT] ?? 0 } : undefined;
  }

  /** The store revision there; 0 where `at` knows nothing. */
  revisionAt(index: LogIndex): number {
    return this.#knows(index) ? (this.#revisions[index % RECENT] ?? 0) : 0;
  }

  /** The state is one that was read or received. */
  restart(
    { index, revision }: { readonly index: LogIndex; readonly revision: number },
    { origin, sum }: StateSum,
  ): void {
    this.#origin = origin;
    this.#sum = sum;
    this.#index = index;
    this.#oldest = index;
    this.#note(index, revision);
  }

  /** The next entries, up to `last`. `terms`: one for each of their writes. */
  add(terms: readonly number[], ends: readonly EntryEnd[], last: LogIndex): void {
    let index = last - ends.length;
    if (index !== this.#index) this.#oldest = index + 1;
    let added = 0;
    for (const { writes, revision } of ends) {
      for (; added < writes; added += 1) this.#sum = (this.#sum + (terms[added] ?? 0)) >>> 0;
      index += 1;
      this.#note(index, revision);
    }
    this.#index = last;
  }

  /** Counts on as a member does whose sum has another origin, and is this one at `index`: from now on the two can be compared. */
  follow(index: LogIndex, { origin, sum }: StateSum): void {
    const own = this.at(index);
    if (own === undefined || origin === this.#origin) return;
    const difference = sum - own.sum;
    this.#origin = origin;
    this.#sum = (this.#sum + difference) >>> 0;
    for (let place = 0; place < RECENT; place += 1) this.#sums[place] = (this.#sums[place] ?? 0) + difference;
  }

  #knows(index: LogIndex): boolean {
    return index <= this.#index && index >= this.#oldest && index > this.#index - RECENT;
  }

  #note(index: LogIndex, revision: number): void {
    this.#sums[index % RECENT] = this.#sum;
    this.#revisions[index % RECENT] = revision;
  }
}

/** For a count that does not begin with the cluster. No other life of any member draws the same. */
export function newOrigin({ memberId, boot }: { readonly memberId: bigint; readonly boot: number }): number {
  return Number(BigInt.asUintN(42, memberId)) * 1024 + 1 + (boot % 1023);
}
