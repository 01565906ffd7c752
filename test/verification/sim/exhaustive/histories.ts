/**
 * The history variables of the model check: the leader of each term and the committed entries. They are part of the
 * cluster state, so that they survive crashes. This module checks Raft's safety properties against them at every step.
 */
import { assert } from '../../../../common/assert.ts';
import { quorumSize } from '../../../../server/raft/quorum.ts';
import type { NodeId, Term } from '../../../../server/raft/types.ts';
import type { Logs } from './logs.ts';
import type { MemberState, Step } from './member-graph.ts';

interface CommittedEntry {
  readonly entry: string;
  /** The term of the first member that saw the entry committed. */
  readonly inTerm: Term;
}

export interface History {
  readonly number: number;
  /** The leader of each term. */
  readonly leaders: ReadonlyMap<Term, NodeId>;
  /** Element i is the entry at log index i + 1. */
  readonly committed: readonly CommittedEntry[];
}

export class Histories {
  readonly #histories: History[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #logs: Logs;

  constructor(logs: Logs) {
    this.#logs = logs;
    this.#keep(new Map(), []);
  }

  /** The initial history, without leaders or committed entries. */
  get first(): History {
    return this.history(0);
  }

  history(number: number): History {
    const history = this.#histories[number];
    assert(history !== undefined, 'no such history', { number });
    return history;
  }

  /** Returns the highest numbers of terms with a leader and of committed entries in any history. */
  richest(): { readonly termsLed: number; readonly committed: number } {
    const most = (of: (history: History) => number) =>
      this.#histories.reduce((max, each) => Math.max(max, of(each)), 0);
    return { termsLed: most(({ leaders }) => leaders.size), committed: most(({ committed }) => committed.length) };
  }

  /** Returns the history after a member has taken `step` from the state `before`. Throws on a safety violation. */
  after(history: History, before: MemberState, step: Step, others: readonly MemberState[]): History {
    const { to } = step;
    if (to.log !== before.log || to.durable.log !== before.durable.log) this.#checkLogs(to, others);
    let next = history;
    for (const term of step.led) next = this.#withLeader(next, term, to);
    if (to.log !== before.log || to.commitIndex !== before.commitIndex) next = this.#withCommits(next, to, others);
    return next;
  }

  #checkLogs(to: MemberState, others: readonly MemberState[]): void {
    for (const other of others) {
      for (const own of [to.log, to.durable.log]) {
        for (const theirs of [other.log, other.durable.log]) {
          assert(this.#logs.match(own, theirs), 'logs differ below an equal entry', { one: to.id, other: other.id });
        }
      }
    }
  }

  #withLeader(history: History, term: Term, leader: MemberState): History {
    const known = history.leaders.get(term);
    if (known === leader.id) return history;
    assert(known === undefined, 'two leaders in one term', { term, one: known, other: leader.id });
    for (const [place, { entry, inTerm }] of history.committed.entries()) {
      const isThere = inTerm >= term || leader.log.entries[place] === entry;
      assert(isThere, 'a leader lacks a committed entry', { term, leader: leader.id, entry });
    }
    return this.#keep(new Map([...history.leaders, [term, leader.id]]), history.committed);
  }

  #withCommits(history: History, to: MemberState, others: readonly MemberState[]): History {
    const committed = [...history.committed];
    for (let place = 0; place < to.commitIndex; place += 1) {
      const entry = to.log.entries[place];
      assert(entry !== undefined, 'a committed entry is missing', { id: to.id, index: place + 1 });
      const known = committed[place];
      if (known === undefined) {
        checkDurable(to, others, place);
        committed.push({ entry, inTerm: to.term });
      } else {
        assert(known.entry === entry, 'two entries committed at one index', { id: to.id, entry, known: known.entry });
      }
    }
    return committed.length === history.committed.length ? history : this.#keep(history.leaders, committed);
  }

  #keep(leaders: ReadonlyMap<Term, NodeId>, committed: readonly CommittedEntry[]): History {
    const entries = committed.map(({ entry, inTerm }) => `${entry} in ${inTerm}`).join(', ');
    const key = `${[...leaders].sort(([a], [b]) => a - b).join(' ')}; ${entries}`;
    const number = this.#numbers.get(key) ?? this.#histories.length;
    const history = this.#histories[number] ?? { number, leaders, committed };
    this.#numbers.set(key, number);
    this.#histories[number] = history;
    return history;
  }
}

/** Checks that an entry that a leader has just committed is durable on a quorum of voters. */
function checkDurable(leader: MemberState, others: readonly MemberState[], place: number): void {
  const entry = leader.log.entries[place];
  const { voters } = leader;
  const holders = [leader, ...others].filter(
    ({ id, durable }) => voters.includes(id) && durable.log.entries[place] === entry,
  );
  assert(holders.length >= quorumSize(voters.length), 'committed without a durable quorum', {
    by: leader.id,
    entry,
    holders: holders.map(({ id }) => id).join(' '),
  });
}
