/**
 * Checks the state hashes that members use to detect divergence. All members must have the same hash at an index, so
 * there are no false alarms. Every entry that writes must change the hash, so no write escapes the comparison.
 */
import type { LogIndex, NodeId } from '../../../../server/raft/types.ts';
import type { StateHashes } from '../../../../server/storage/state-hash.ts';
import type { Report } from './check-report.ts';
import type { ReferenceState } from './reference-state.ts';

/** What the state hash check tracks for one process of a member. */
export interface WatchedHashes {
  readonly id: NodeId;
  readonly sums: StateHashes;
  /** The last index that was checked. */
  checkedTo: LogIndex;
  /**
   * The index of the member list that this member discovered when it joined. Up to there, its entries may write less.
   */
  readonly discoveredAt: LogIndex;
}

export class MemberHashChecks {
  readonly #report: Report;
  readonly #reference: ReferenceState;
  /** The first hash seen for each hash origin and log index. */
  readonly #known = new Map<string, number>();
  readonly #writing = new Set<LogIndex>();

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#reference = reference;
    reference.follow(({ index, applied }) => {
      if (applied.writes.length > 0) this.#writing.add(index);
    });
  }

  /** Checks the hashes of all entries that the member has applied since the last call. */
  check(watched: WatchedHashes): void {
    const { sums } = watched;
    if (watched.checkedTo === sums.index) return;
    this.#reference.at(sums.index);
    for (let index = watched.checkedTo + 1; index <= sums.index; index += 1) this.#check(watched, index);
    watched.checkedTo = sums.index;
  }

  #check({ id, sums, discoveredAt }: WatchedHashes, index: LogIndex): void {
    const now = sums.at(index);
    // The member skipped this index by installing a snapshot.
    if (now === undefined) return;
    const key = `${now.origin} ${index}`;
    const known = this.#known.get(key) ?? now.sum;
    this.#known.set(key, known);
    if (known !== now.sum) this.#report('hashes-equal', `m${id} has ${now.sum} at ${index}, another member ${known}`);
    if (index > discoveredAt && this.#writing.has(index) && sums.at(index - 1)?.sum === now.sum) {
      this.#report('hash-covers-writes', `entry ${index} writes, and m${id} has ${now.sum} before and after it`);
    }
  }
}
