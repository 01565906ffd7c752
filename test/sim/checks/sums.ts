/**
 * The sums by which members compare their states: at one index all have the same, and every entry that writes anything changes them.
 * So no member is ever refuted here, and nothing that a member may do wrong is left out.
 */
import type { LogIndex, NodeId } from '../../../server/raft/types.js';
import type { StateSums } from '../../../server/storage/state-hash.js';
import type { Report } from './check-report.js';
import type { ReferenceState } from './reference-state.js';

/** One life of a member. */
export interface WatchedSums {
  readonly id: NodeId;
  readonly sums: StateSums;
  /** Up to here they were looked at. */
  seenTo: LogIndex;
  /** Up to here it had heard who the members are before it applied how they came: it may write less. */
  readonly heardTo: LogIndex;
}

export class SumChecks {
  readonly #report: Report;
  readonly #reference: ReferenceState;
  /** By the origin of the count, and the index. */
  readonly #known = new Map<string, number>();
  readonly #writing = new Set<LogIndex>();

  constructor(report: Report, reference: ReferenceState) {
    this.#report = report;
    this.#reference = reference;
    reference.follow(({ index, applied }) => {
      if (applied.writes.length > 0) this.#writing.add(index);
    });
  }

  /** After every step. */
  look(watched: WatchedSums): void {
    const { sums } = watched;
    if (watched.seenTo === sums.index) return;
    this.#reference.at(sums.index);
    for (let index = watched.seenTo + 1; index <= sums.index; index += 1) this.#check(watched, index);
    watched.seenTo = sums.index;
  }

  #check({ id, sums, heardTo }: WatchedSums, index: LogIndex): void {
    const now = sums.at(index);
    // Before a snapshot that it has taken.
    if (now === undefined) return;
    const key = `${now.origin} ${index}`;
    const known = this.#known.get(key) ?? now.sum;
    this.#known.set(key, known);
    if (known !== now.sum) this.#report('sums-equal', `m${id} has ${now.sum} at ${index}, another member ${known}`);
    if (index > heardTo && this.#writing.has(index) && sums.at(index - 1)?.sum === now.sum) {
      this.#report('sums-see-all', `entry ${index} writes, and m${id} has ${now.sum} before and after it`);
    }
  }
}
