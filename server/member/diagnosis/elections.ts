/** Observes Raft messages to record leader changes and election attempts, and to explain a missing leader. */
import { formatFinding } from '../../../common/member-findings.ts';
import type { Clock } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { isVoter } from '../../raft/membership.ts';
import type { Message, NodeId, Term } from '../../raft/types.ts';
import type { ClusterEvents } from './cluster-events.ts';
import type { Contacts } from './contacts.ts';
import { durationText } from './format.ts';

export interface ElectionsDeps {
  readonly node: Pick<RaftNode, 'core' | 'id' | 'leader' | 'machine'>;
  readonly contacts: Contacts;
  readonly events: ClusterEvents;
  readonly clock: Pick<Clock, 'now'>;
  readonly electionMs: number;
  readonly nameOf: (id: NodeId) => string;
  /** Returns how long the current disk operation has been pending, or 0 if the disk is idle. */
  readonly diskCallMs: () => number;
}

/** One round of vote or pre-vote requests by this member. */
interface Round {
  readonly isPre: boolean;
  readonly term: Term;
  readonly votes: Map<NodeId, 'none' | 'granted' | 'refused'>;
}

const JUST_STARTED = 'it has just started';

export class Elections {
  readonly #deps: ElectionsDeps;
  #leader: NodeId = 0n;
  #term: Term = 0;
  /** When this member last received a message from the current or most recent leader. */
  #lastLeaderContactAt: number;
  /** Why the last leader was lost. */
  #loss = JUST_STARTED;
  /** Why the current leader is about to be lost, if that is known: a leadership transfer, or its exit. */
  #cause: string | undefined;
  #round: Round | undefined;
  #lastFailure = '';

  constructor(deps: ElectionsDeps) {
    this.#deps = deps;
    this.#lastLeaderContactAt = deps.clock.now();
  }

  /** Time since the last message from a leader, or 0 if this member is the leader. */
  get leaderSilenceMs(): number {
    const { node, contacts, clock } = this.#deps;
    if (node.leader === node.id) return 0;
    const lastContactAt = node.leader === 0n ? undefined : contacts.lastContactAt(node.leader);
    return clock.now() - (lastContactAt ?? this.#lastLeaderContactAt);
  }

  leadershipChanged(leader: NodeId, term: Term): void {
    if (leader === 0n) return this.#lose();
    if (leader === this.#leader && term === this.#term) return;
    const { node, events, nameOf } = this.#deps;
    this.#leader = leader;
    this.#term = term;
    this.#round = undefined;
    this.#cause = undefined;
    this.#lastFailure = '';
    events.add('leader-known', `${leader === node.id ? 'this member' : nameOf(leader)} leads in term ${term}`);
  }

  sent(to: NodeId, message: Message): void {
    if (message.type === 'heartbeat') this.#deps.contacts.requestSent(to);
    else if (message.type === 'timeoutNow') this.#transferring(this.#deps.nameOf(to));
    else if (message.type === 'voteRequest') {
      // Sending a vote request means that this member has lost its leader. Log that event now, so that it precedes the
      // election's event: the Raft node reports the loss only later.
      this.#lose();
      this.#deps.contacts.requestSent(to);
      this.#roundOf(to, message.pre, message.term).votes.set(to, 'none');
    }
  }

  received(from: NodeId, message: Message): void {
    // Record the leader's last message here, because `peerStats` loses that time if the leader is removed.
    if (from === this.#leader) this.#lastLeaderContactAt = this.#deps.clock.now();
    if (message.type === 'timeoutNow') this.#transferring('this member');
    else if (message.type === 'voteRequest' && message.transfer) {
      this.#transferring(this.#deps.nameOf(from));
    } else if (message.type === 'voteResponse') {
      const { isPre, votes } = this.#round ?? {};
      if (isPre === message.pre && votes?.has(from) === true) {
        votes.set(from, message.granted ? 'granted' : 'refused');
      }
    }
  }

  exited(peer: NodeId): void {
    if (peer === this.#leader) this.#cause = 'its connections closed and a new connection was refused';
  }

  /** Explains why there is no leader. Returns undefined if there is one, or for the first two election timeouts. */
  leaderlessReason(): string | undefined {
    const { node, electionMs } = this.#deps;
    const silenceMs = this.leaderSilenceMs;
    if (node.leader !== 0n || silenceMs < 2 * electionMs) return undefined;
    return formatFinding('no-leader', { duration: durationText(silenceMs), obstacle: this.#obstacle() });
  }

  #transferring(to: string): void {
    this.#cause = formatFinding('leader-transfer', { to });
  }

  #obstacle(): string {
    const { node, nameOf } = this.#deps;
    const { voters } = node.core.conf;
    if (voters.length === 0) return 'this member has had no contact with its cluster yet';
    const missing = voters.flatMap((id) => this.#absenceOf(id) ?? []);
    const needed = Math.floor(voters.length / 2) + 1;
    if (voters.length - missing.length < needed) {
      return `an election needs ${needed} of ${voters.length} votes, and ${missing.join(', ')}`;
    }
    if (!isVoter(node.core.conf, node.id))
      return 'this member is not a voter, and the voters have not elected a leader';
    const refusing = [...(this.#round?.votes ?? [])].flatMap(([id, vote]) => (vote === 'refused' ? id : []));
    if (refusing.length === 0) return 'an election is under way';
    return `${refusing.map(nameOf).join(' and ')} refused to vote, which a member does if it still has a leader or has a newer log`;
  }

  /** Describes why a voter is unreachable, or returns undefined if it is reachable. */
  #absenceOf(id: NodeId): string | undefined {
    const { node, contacts, electionMs, nameOf } = this.#deps;
    if (id === node.id) return undefined;
    const { silenceMs, problem } = contacts.of(id, false);
    const why = problem === undefined ? '' : ` (${problem})`;
    if (silenceMs === undefined) return `${nameOf(id)} was not reached since this member started${why}`;
    return silenceMs < electionMs ? undefined : `${nameOf(id)} has been silent for ${durationText(silenceMs)}${why}`;
  }

  #lose(): void {
    const former = this.#leader;
    if (former === 0n || this.#deps.node.leader !== 0n) return;
    const { node, contacts, clock, events, nameOf } = this.#deps;
    const reason = this.#cause ?? this.#lossOf(former);
    this.#lastLeaderContactAt =
      former === node.id ? clock.now() : (contacts.lastContactAt(former) ?? this.#lastLeaderContactAt);
    this.#leader = 0n;
    this.#loss = `${former === node.id ? 'this member' : nameOf(former)} is no longer the leader: ${reason}`;
    events.add('leader-lost', this.#loss);
  }

  #lossOf(former: NodeId): string {
    const { node, contacts, clock, electionMs, diskCallMs } = this.#deps;
    const { conf, term } = node.core;
    if (former !== node.id) {
      if (node.machine.removedMembers.has(former)) return 'it was removed from the cluster';
      if (term > this.#term) return `there is an election in term ${term}`;
      const { problem } = contacts.of(former, true);
      const silenceMs = clock.now() - (contacts.lastContactAt(former) ?? this.#lastLeaderContactAt);
      return `it has been silent for ${durationText(silenceMs)}${problem === undefined ? '' : ` (${problem})`}`;
    }
    if (diskCallMs() >= electionMs) return `its disk has not responded for ${durationText(diskCallMs())}`;
    if (!isVoter(conf, node.id)) return 'it is no longer a voter';
    if (term > this.#term) return `there is an election in term ${term}`;
    return `no majority has responded to it for ${durationText(electionMs)}`;
  }

  /** Returns the round of an outgoing vote request. A second request to the same peer starts a new round. */
  #roundOf(to: NodeId, isPre: boolean, term: Term): Round {
    const known = this.#round;
    if (known?.isPre === isPre && known.term === term && !known.votes.has(to)) return known;
    const isNext = known?.isPre === true && !isPre && known.term <= term;
    if (known === undefined) {
      this.#deps.events.add('election-begun', `this member started an election, because ${this.#loss}`);
    } else if (!isNext) this.#failed(known);
    const round: Round = { isPre, term, votes: new Map() };
    this.#round = round;
    return round;
  }

  /**
   * Records a failed election, unless the reason is unchanged: without a quorum, failures would flood the event log.
   */
  #failed({ votes }: Round): void {
    const { events, nameOf } = this.#deps;
    const named = (wanted: string): string =>
      [...votes].flatMap(([id, vote]) => (vote === wanted ? nameOf(id) : [])).join(' and ');
    const silent = named('none');
    const refusing = named('refused');
    const causes = [silent && `${silent} did not respond`, refusing && `${refusing} refused`].filter(
      (one) => one !== '',
    );
    const text = `this member got no majority: ${causes.join(', ') || 'the votes came too late'}`;
    if (text === this.#lastFailure) return;
    this.#lastFailure = text;
    events.add('election-failed', text);
  }
}
