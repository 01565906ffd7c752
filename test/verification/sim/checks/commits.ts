/**
 * Checks commits. When a member first considers an entry committed, the entry must be durable on a majority of the
 * disks, and no member may ever commit a different entry at that index.
 */
import type { CoreView } from '../../../../server/raft/raft.ts';
import type { ConfState, EntryId, LogIndex, NodeId } from '../../../../server/raft/types.ts';
import type { Committed } from './committed.ts';
import type { DurableImage } from './durable-image.ts';
import type { Report } from './check-report.ts';

export class CommitChecks {
  readonly #report: Report;
  readonly #committed: Committed;
  readonly #images: (id: NodeId) => DurableImage | undefined;

  constructor(report: Report, committed: Committed, images: (id: NodeId) => DurableImage | undefined) {
    this.#report = report;
    this.#committed = committed;
    this.#images = images;
  }

  /** Checks a member whose commit index has advanced from `from`. `before` is its configuration before the step. */
  advanced(id: NodeId, core: CoreView, from: LogIndex, before: ConfState): void {
    const to = core.commitIndex;
    const isNew = to > this.#committed.index;
    if (from > this.#committed.index) {
      this.#report(
        'commit-known',
        `m${id} starts from ${from}, but nothing after ${this.#committed.index} was committed`,
      );
      return;
    }
    for (let index = from + 1; index <= to; index += 1) {
      const term = core.termAt(index);
      const known = this.#committed.termAt(index);
      if (term === undefined) {
        this.#report('commit-in-log', `m${id} considers ${index} committed but has no such entry`);
        return;
      }
      if (known === undefined) this.#committed.add(term, core.term);
      else if (known !== term) {
        this.#report(
          'state-machine-safety',
          `m${id} commits term ${term} at index ${index}, where term ${known} is already committed`,
        );
        return;
      }
    }
    if (isNew) this.#checkDurable(id, [core.conf, before], { index: to, term: core.termAt(to) ?? 0 });
  }

  /** Checks that a leader commits by counting replicas only for entries of its own term (Raft §5.4.2). */
  counted(id: NodeId, core: CoreView): void {
    const term = core.termAt(core.commitIndex);
    if (term === core.term) return;
    this.#report(
      'commit-own-term',
      `m${id} leads term ${core.term} and commits ${term}/${core.commitIndex} by counting`,
    );
  }

  /**
   * Counts the disks that hold the entry, independently of the members' quorum code. A majority in any of `confs` is
   * enough, because a leader may commit and change the configuration in one step.
   */
  #checkDurable(id: NodeId, confs: readonly ConfState[], entry: EntryId): void {
    const counts = confs.map(({ voters }) => {
      const holders = voters.filter((voter) => this.#images(voter)?.holds(entry) === true);
      return { voters, holders };
    });
    if (counts.some(({ voters, holders }) => 2 * holders.length > voters.length)) return;
    const texts = counts.map(({ voters, holders }) => `of ${voters.join(' ')} only ${holders.join(' ')} hold it`);
    this.#report('commit-durable', `m${id} considers ${entry.term}/${entry.index} committed; ${texts.join('; ')}`);
  }
}
