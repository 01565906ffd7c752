/**
 * Who leads, why nobody does, and what became of this member's attempts to be elected. It learns that from what the members say
 * to each other.
 */
import type { Clock } from '../../lib/clock.js';
import type { RaftNode } from '../../node/raft-node.js';
import { isVoter } from '../../raft/membership.js';
import type { Message, NodeId, Term } from '../../raft/types.js';
import type { ClusterEvents } from './cluster-events.js';
import type { Contacts } from './contacts.js';
import { durationText } from './format.js';

export interface ElectionsParts {
  readonly node: Pick<RaftNode, 'core' | 'id' | 'leader' | 'machine'>;
  readonly contacts: Contacts;
  readonly events: ClusterEvents;
  readonly clock: Pick<Clock, 'now'>;
  readonly electionMs: number;
  readonly nameOf: (id: NodeId) => string;
  /** For how long the disk has not answered; 0: it has nothing to do. */
  readonly diskCallMs: () => number;
}

/** This member has asked the others for their votes, or whether they would give them. */
interface Round {
  readonly isPre: boolean;
  readonly term: Term;
  readonly answers: Map<NodeId, 'none' | 'granted' | 'refused'>;
}

const JUST_STARTED = 'it has just started';

export class Elections {
  readonly #parts: ElectionsParts;
  #leader: NodeId = 0n;
  #term: Term = 0;
  /** Of the last leader. */
  #lastHeardAt: number;
  /** Why there is no leader. */
  #loss = JUST_STARTED;
  /** A leader passes its office on. */
  #handOver: string | undefined;
  #round: Round | undefined;
  #toldFailure = '';

  constructor(parts: ElectionsParts) {
    this.#parts = parts;
    this.#lastHeardAt = parts.clock.now();
  }

  /** For how long this member has not heard from a leader; 0: it leads. */
  get leaderSilenceMs(): number {
    const { node, contacts, clock } = this.#parts;
    if (node.leader === node.id) return 0;
    const heardAt = node.leader === 0n ? undefined : contacts.heardAt(node.leader);
    return clock.now() - (heardAt ?? this.#lastHeardAt);
  }

  leadershipChanged(leader: NodeId, term: Term): void {
    if (leader === 0n) return this.#lose();
    if (leader === this.#leader && term === this.#term) return;
    const { node, events, nameOf } = this.#parts;
    this.#leader = leader;
    this.#term = term;
    this.#round = undefined;
    this.#handOver = undefined;
    this.#toldFailure = '';
    events.add('leader-known', `${leader === node.id ? 'this member' : nameOf(leader)} leads in term ${term}`);
  }

  said(to: NodeId, message: Message): void {
    if (message.type === 'heartbeat') this.#parts.contacts.asked(to);
    else if (message.type === 'timeoutNow') this.#handOver = `it hands over to ${this.#parts.nameOf(to)}`;
    else if (message.type === 'voteRequest') {
      // The loss itself is told at the end of the turn, and it came first.
      this.#lose();
      this.#parts.contacts.asked(to);
      this.#roundOf(to, message.pre, message.term).answers.set(to, 'none');
    }
  }

  heard(from: NodeId, message: Message): void {
    // What is measured of a member is forgotten when it is removed, and it may lead until then.
    if (from === this.#leader) this.#lastHeardAt = this.#parts.clock.now();
    if (message.type === 'timeoutNow') this.#handOver = 'it hands over to this member';
    else if (message.type === 'voteRequest' && message.transfer) {
      this.#handOver = `it hands over to ${this.#parts.nameOf(from)}`;
    } else if (message.type === 'voteResponse') {
      const { isPre, answers } = this.#round ?? {};
      if (isPre === message.pre && answers?.has(from) === true) {
        answers.set(from, message.granted ? 'granted' : 'refused');
      }
    }
  }

  /** Undefined while there is a leader, or an election may just be under way. */
  whyNone(): string | undefined {
    const { node, electionMs } = this.#parts;
    const silenceMs = this.leaderSilenceMs;
    if (node.leader !== 0n || silenceMs < 2 * electionMs) return undefined;
    return `there has been no leader for ${durationText(silenceMs)}: ${this.#obstacle()}`;
  }

  #obstacle(): string {
    const { node, nameOf } = this.#parts;
    const { voters } = node.core.conf;
    if (voters.length === 0) return 'this member has not heard from its cluster yet';
    const missing = voters.flatMap((id) => this.#absenceOf(id) ?? []);
    const needed = Math.floor(voters.length / 2) + 1;
    if (voters.length - missing.length < needed) {
      return `an election needs ${needed} of ${voters.length} votes, and ${missing.join(', ')}`;
    }
    if (!isVoter(node.core.conf, node.id)) return 'this member has no vote, and the others elect nobody';
    const refusing = [...(this.#round?.answers ?? [])].flatMap(([id, answer]) => (answer === 'refused' ? id : []));
    if (refusing.length === 0) return 'an election is under way';
    return `${refusing.map(nameOf).join(' and ')} refused: whoever hears a leader does, and whoever has newer entries`;
  }

  /** Undefined: it is there. */
  #absenceOf(id: NodeId): string | undefined {
    const { node, contacts, electionMs, nameOf } = this.#parts;
    if (id === node.id) return undefined;
    const { silenceMs, problem } = contacts.of(id, false);
    const why = problem === undefined ? '' : ` (${problem})`;
    if (silenceMs === undefined) return `${nameOf(id)} was not reached since this member started${why}`;
    return silenceMs < electionMs ? undefined : `${nameOf(id)} has been silent for ${durationText(silenceMs)}${why}`;
  }

  #lose(): void {
    const former = this.#leader;
    if (former === 0n || this.#parts.node.leader !== 0n) return;
    const { node, contacts, clock, events, nameOf } = this.#parts;
    const reason = this.#handOver ?? this.#lossOf(former);
    this.#lastHeardAt = former === node.id ? clock.now() : (contacts.heardAt(former) ?? this.#lastHeardAt);
    this.#leader = 0n;
    this.#loss = `${former === node.id ? 'this member' : nameOf(former)} leads no more: ${reason}`;
    events.add('leader-lost', this.#loss);
  }

  #lossOf(former: NodeId): string {
    const { node, contacts, clock, electionMs, diskCallMs } = this.#parts;
    const { conf, term } = node.core;
    if (former !== node.id) {
      if (node.machine.removedMembers.has(former)) return 'it was removed from the cluster';
      if (term > this.#term) return `there is an election in term ${term}`;
      const { problem } = contacts.of(former, true);
      const silenceMs = clock.now() - (contacts.heardAt(former) ?? this.#lastHeardAt);
      return `it has been silent for ${durationText(silenceMs)}${problem === undefined ? '' : ` (${problem})`}`;
    }
    if (diskCallMs() >= electionMs) return `its disk has not answered for ${durationText(diskCallMs())}`;
    if (!isVoter(conf, node.id)) return 'it votes no more';
    if (term > this.#term) return `there is an election in term ${term}`;
    return `no majority has answered it for ${durationText(electionMs)}`;
  }

  /** The one that a request for a vote belongs to: nobody is asked twice in one. */
  #roundOf(to: NodeId, isPre: boolean, term: Term): Round {
    const known = this.#round;
    if (known?.isPre === isPre && known.term === term && !known.answers.has(to)) return known;
    const isNext = known?.isPre === true && !isPre && known.term === term;
    if (known === undefined) {
      this.#parts.events.add('election-begun', `this member asks for votes, because ${this.#loss}`);
    } else if (!isNext) this.#failed(known);
    const round: Round = { isPre, term, answers: new Map() };
    this.#round = round;
    return round;
  }

  /** Told once for each outcome: without a majority there is another round every second or so. */
  #failed({ answers }: Round): void {
    const { events, nameOf } = this.#parts;
    const named = (wanted: string): string =>
      [...answers].flatMap(([id, answer]) => (answer === wanted ? nameOf(id) : [])).join(' and ');
    const [silent, refusing] = [named('none'), named('refused')];
    const causes = [silent && `${silent} did not answer`, refusing && `${refusing} refused`].filter(
      (one) => one !== '',
    );
    const text = `this member got no majority: ${causes.join(', ') || 'the votes came too late'}`;
    if (text === this.#toldFailure) return;
    this.#toldFailure = text;
    events.add('election-failed', text);
  }
}
