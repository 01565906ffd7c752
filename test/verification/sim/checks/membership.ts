/**
 * Checks membership changes. Each change affects one member, at most one is uncommitted, and a leader proposes one only
 * after it has committed an entry of its own term. The stored configuration must match the log.
 */
import type { CoreView } from '../../../../server/raft/raft.ts';
import { membersOf } from '../../../../server/raft/membership.ts';
import type { ConfState, Entry, EntryId, LogIndex, NodeId } from '../../../../server/raft/types.ts';
import type { Committed } from './committed.ts';
import type { DurableImage } from './durable-image.ts';
import type { Entries } from './entries.ts';
import type { ReferenceState } from './reference-state.ts';
import type { Report } from './check-report.ts';

export class MembershipChecks {
  readonly #report: Report;
  readonly #committed: Committed;
  readonly #entries: Entries;
  readonly #reference: ReferenceState;
  readonly #seen = new Set<string>();

  constructor(report: Report, committed: Committed, entries: Entries, reference: ReferenceState) {
    this.#report = report;
    this.#committed = committed;
    this.#entries = entries;
    this.#reference = reference;
  }

  /**
   * Checks an entry that became durable on some member. By now, the leader's earlier commits are known to the checks.
   */
  durable(id: EntryId): void {
    const entry = this.#entries.get(id);
    if (entry?.kind !== 'conf' || this.#isFirst(entry)) return;
    const key = `${id.term}/${id.index}`;
    if (this.#seen.has(key)) return;
    this.#seen.add(key);
    if (!this.#hasCommitted(id)) {
      this.#report(
        'conf-after-own-commit',
        `${key} changes the members before its leader committed anything of its term`,
      );
    }
    const before = this.#confBefore(id);
    if (before === undefined) {
      this.#report('one-conf-change', `${key} changes the members while an earlier change is not committed`);
    } else if (!isOneStep(before, entry.conf)) {
      this.#report('one-member-at-a-time', `${key} changes more than one member`);
    }
  }

  /** Checks the configuration and revision stored on a disk against the reference. Runs at startup and periodically. */
  checkApplied(id: NodeId, { applied }: DurableImage): void {
    if (applied === undefined || applied.index > this.#committed.index) return;
    const { conf, revision } = this.#reference.at(applied.index);
    // A member that waits to be added has an empty configuration until its first entry.
    const isWaiting = applied.index === 0 && applied.conf.voters.length === 0;
    if (!isSame(conf, applied.conf) && !isWaiting) {
      this.#report('conf-matches-log', `m${id} stores a configuration at ${applied.index} that differs from the log's`);
    }
    if (revision !== applied.revision) {
      this.#report(
        'state-matches-log',
        `m${id} stores revision ${applied.revision} at ${applied.index}, not ${revision}`,
      );
    }
  }

  /** Checks that a member uses the latest configuration in its own log. */
  checkMemory(id: NodeId, core: CoreView, lastIndex: LogIndex): void {
    const isWaiting = lastIndex === 0 && core.conf.voters.length === 0;
    if (core.commitIndex > this.#committed.index || isWaiting) return;
    let { conf } = this.#reference.at(core.commitIndex);
    for (let index = core.commitIndex + 1; index <= lastIndex; index += 1) {
      const entry = this.#entries.get({ index, term: core.termAt(index) ?? 0 });
      // The checks know only entries that were durable on some member.
      if (entry === undefined) return;
      if (entry.kind === 'conf') conf = entry.conf;
    }
    if (isSame(conf, core.conf)) return;
    this.#report('conf-matches-log', `m${id} uses a configuration other than the latest in its log`);
  }

  /**
   * Returns whether this is the log's first entry, which only records the initial configuration for joining members.
   */
  #isFirst({ index, conf }: Entry & { readonly kind: 'conf' }): boolean {
    return index === 1 && isSame(conf, this.#reference.at(0).conf);
  }

  #hasCommitted({ term, index }: EntryId): boolean {
    for (let place = Math.min(index - 1, this.#committed.index); place > 0; place -= 1) {
      const committed = this.#committed.termAt(place) ?? 0;
      if (committed <= term) return committed === term;
    }
    return false;
  }

  /**
   * Returns the configuration in effect before the entry, or undefined if that configuration is not committed. It
   * compares terms as well as indexes, because another leader may have committed different entries before a slow disk
   * syncs this one.
   */
  #confBefore(id: EntryId): ConfState | undefined {
    let index = id.index - 1;
    let term = this.#entries.termBefore(id);
    while (term !== undefined && this.#committed.termAt(index) !== term) {
      if (this.#entries.get({ term, index })?.kind === 'conf') return undefined;
      term = this.#entries.termBefore({ term, index });
      index -= 1;
    }
    return this.#reference.at(index).conf;
  }
}

function isOneStep(before: ConfState, after: ConfState): boolean {
  const left = membersOf(before).filter((id) => !membersOf(after).includes(id));
  const joined = membersOf(after).filter((id) => !membersOf(before).includes(id));
  // In a replacement, the new member must start as a learner.
  if (left.length === 1 && joined.length === 1) return after.learners.includes(joined[0] ?? 0n);
  if (left.length + joined.length > 0) return left.length + joined.length === 1;
  // The member set is unchanged, so exactly one learner must have been promoted.
  return after.voters.filter((id) => !before.voters.includes(id)).length === 1;
}

function isSame(a: ConfState, b: ConfState): boolean {
  return a.voters.join() === b.voters.join() && a.learners.join() === b.learners.join();
}
