/**
 * A rolling hash of the replicated state at each applied index. It is the 32-bit sum of one hash value per write (see
 * codec/write-hash.ts).
 *
 * Invariant: members that apply the same entries, and began hashing at the same point (`origin`), have the same hash at
 * every index. Batching, restarts, snapshots and the order of writes within an entry do not affect it. The deletes of a
 * compaction are excluded, because each member performs them at its own pace.
 */
import type { LogIndex } from '../raft/types.ts';

/** The hash of all writes applied up to some log index. */
export interface StateHash {
  /**
   * Identifies the point at which hashing began: 0 for the cluster's bootstrap, otherwise an ID from `newOrigin`. Two
   * hashes are comparable only if their origins are equal.
   */
  readonly origin: number;
  readonly sum: number;
}

/** Marks the end of one log entry's writes in a batch. */
export interface EntryEnd {
  /** The total number of state writes of the log entries applied together, up to and including this entry. */
  readonly writes: number;
  readonly revision: number;
}

/** How many recent indexes keep their hash. A member may apply more entries while a hash request is in transit. */
const RECENT = 8192;

export class StateHashes {
  #origin = 0;
  #sum = 0;
  #index: LogIndex = 0;
  /** The start of the unbroken run of log indexes, ending at the latest one, whose state hashes were recorded. */
  #oldest: LogIndex = 0;
  /** Ring buffers of the state hash and the MVCC revision at recent log indexes, indexed by log index modulo RECENT. */
  readonly #sums = new Uint32Array(RECENT);
  readonly #revisions = new Float64Array(RECENT);

  /** The latest log index with a hash. */
  get index(): LogIndex {
    return this.#index;
  }

  get latest(): StateHash {
    return { origin: this.#origin, sum: this.#sum };
  }

  /** Returns the hash at `index`, or undefined if that index is not applied yet or is too old. */
  at(index: LogIndex): StateHash | undefined {
    return this.#knows(index) ? { origin: this.#origin, sum: this.#sums[index % RECENT] ?? 0 } : undefined;
  }

  /** Returns the MVCC revision at `index`, or 0 if that index is not applied yet or is too old. */
  revisionAt(index: LogIndex): number {
    return this.#knows(index) ? (this.#revisions[index % RECENT] ?? 0) : 0;
  }

  /**
   * Discards the hashes recorded per log index, and continues from the hash of a state that was loaded from disk or
   * received as a snapshot.
   */
  restart(
    { index, revision }: { readonly index: LogIndex; readonly revision: number },
    { origin, sum }: StateHash,
  ): void {
    this.#origin = origin;
    this.#sum = sum;
    this.#index = index;
    this.#oldest = index;
    this.#record(index, revision);
  }

  /**
   * Adds the writes of newly applied log entries to the state hash. `terms` holds the hash of each write, `ends` marks
   * where each entry's writes end, and `last` is the index of the last entry.
   */
  add(terms: readonly number[], ends: readonly EntryEnd[], last: LogIndex): void {
    let index = last - ends.length;
    if (index !== this.#index) this.#oldest = index + 1;
    let added = 0;
    for (const { writes, revision } of ends) {
      for (; added < writes; added += 1) this.#sum = (this.#sum + (terms[added] ?? 0)) >>> 0;
      index += 1;
      this.#record(index, revision);
    }
    this.#index = last;
  }

  /**
   * Makes this member's hashes comparable with those of a peer that has a different `origin` (starting point of
   * hashing). Adopts that origin, and adds to every local hash the difference between the two hashes at `index`.
   */
  follow(index: LogIndex, { origin, sum }: StateHash): void {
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

  #record(index: LogIndex, revision: number): void {
    this.#sums[index % RECENT] = this.#sum;
    this.#revisions[index % RECENT] = revision;
  }
}

/**
 * Returns a new origin: the unique ID of the point at which a member starts the state hash, if that is later than
 * bootstrap. It derives from the member's ID and boot count.
 */
export function newOrigin({ memberId, boot }: { readonly memberId: bigint; readonly boot: number }): number {
  return Number(BigInt.asUintN(42, memberId)) * 1024 + 1 + (boot % 1023);
}
