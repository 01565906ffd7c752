/**
 * Checks elections. Each term has at most one leader, elected by a quorum. A new leader has all previously committed
 * entries. A vote, including a candidate's own, is durable before it is sent and never changes within its term.
 */
import { describeMessage } from '../../../server/raft/describe.ts';
import type { Message, NodeId, Term, VoteRequest, VoteResponse } from '../../../../server/raft/types.ts';
import type { CoreView } from '../../../../server/raft/raft.ts';
import type { Committed } from './committed.ts';
import type { DurableImage } from './durable-image.ts';
import type { Report } from './check-report.ts';

export class ElectionChecks {
  readonly #report: Report;
  readonly #committed: Committed;
  readonly #leaders = new Map<Term, NodeId>();
  readonly #votes = new Map<string, NodeId>();
  /** The votes that have reached their candidate. Like `#votes`, it maps `voter/term` to the candidate. */
  readonly #receivedVotes = new Map<string, NodeId>();

  constructor(report: Report, committed: Committed) {
    this.#report = report;
    this.#committed = committed;
  }

  /** The number of terms that had a leader. */
  get elections(): number {
    return this.#leaders.size;
  }

  /** Checks a member that has just become leader. It has usually sent its first appends already. */
  leads(id: NodeId, core: CoreView, startIndex: number): void {
    const { term } = core;
    this.#claims(id, term);
    this.#checkElected(id, core);
    // A leader need not have entries that were committed in its own or a later term.
    for (let index = startIndex; index <= this.#committed.index; index += 1) {
      if ((this.#committed.inTermAt(index) ?? 0) >= term) continue;
      if (core.termAt(index) === this.#committed.termAt(index)) continue;
      this.#report('leader-completeness', `m${id} leads term ${term} without committed entry ${index}`);
      return;
    }
  }

  /** Checks that a majority voted for the leader: its own vote plus the granted votes that it has received. */
  #checkElected(id: NodeId, { term, conf: { voters } }: CoreView): void {
    const granted = voters.filter((voter) => voter === id || this.#receivedVotes.get(`${voter}/${term}`) === id);
    if (2 * granted.length > voters.length) return;
    this.#report(
      'elected',
      `m${id} leads term ${term} with only the votes ${granted.join(' ')} of ${voters.join(' ')}`,
    );
  }

  received(message: Message): void {
    if (message.type !== 'voteResponse' || message.pre || !message.granted) return;
    this.#receivedVotes.set(`${message.from}/${message.term}`, message.to);
  }

  sent(message: Message, image: DurableImage): void {
    if (message.type === 'voteResponse' && !message.pre && message.granted) this.#voted(message, message.to, image);
    else if (message.type === 'voteRequest' && !message.pre) this.#voted(message, message.from, image);
    else if (message.type === 'appendRequest' || message.type === 'heartbeat') {
      this.#claims(message.from, message.term);
    }
  }

  /** Records that `id` leads `term`. */
  #claims(id: NodeId, term: Term): void {
    const known = this.#leaders.get(term);
    if (known === id) return;
    if (known !== undefined) this.#report('election-safety', `m${known} and m${id} both lead term ${term}`);
    this.#leaders.set(term, id);
  }

  #voted(message: VoteRequest | VoteResponse, to: NodeId, image: DurableImage): void {
    const { from, term } = message;
    const key = `${from}/${term}`;
    const known = this.#votes.get(key);
    if (known !== undefined && known !== to) {
      this.#report('one-vote', `m${from} votes for m${known} and for m${to} in term ${term}`);
    }
    this.#votes.set(key, to);
    const saved = image.hardState;
    if (saved.term > term || (saved.term === term && saved.vote === to)) return;
    this.#report('vote-durable', `${describeMessage(message)} is sent before the vote is durable`);
  }
}
