/**
 * The Raft state of one member, with the role transitions and send operations that all roles share. leader.ts,
 * candidate.ts and follower.ts implement the roles, and raft.ts dispatches each input to one of them.
 */
import { assert } from '../../common/assert.ts';
import type { Random } from '../lib/random.ts';
import type { RaftConfig } from './config.ts';
import { RaftLog } from './log.ts';
import { Membership, isVoter, membersOf } from './membership.ts';
import type { Progress } from './progress.ts';
import { ReadRounds } from './read-index.ts';
import type { ReadState } from './ready.ts';
import type { ConfState, Entry, HardState, LogIndex, Message, NodeId, Role, SnapshotMeta, Term } from './types.ts';

/** The persisted Raft state that a member starts from. The storage layer has already validated it. */
export interface RaftInit {
  readonly hardState: HardState;
  /** The position just before the first entry, and the configuration in effect at that position. */
  readonly start: SnapshotMeta;
  readonly entries: readonly Entry[];
  readonly appliedIndex: LogIndex;
}

/** The schedule of pre-votes after the leader of `term` has exited. See early-election.ts. */
export interface EarlyElection {
  readonly term: Term;
  readonly intervalTicks: number;
  ticksLeft: number;
  dueInTicks: number;
}

/** Minimum number of distinct election timeouts. With coarse ticks, fewer values would cause frequent split votes. */
const DISTINCT_TIMEOUTS_MIN = 8;

/** The ID that means "no member": no vote cast, or no leader known. */
export const NO_NODE: NodeId = 0n;

export class Core {
  readonly config: RaftConfig;
  readonly random: Random;
  readonly log: RaftLog;
  readonly membership: Membership;

  term: Term;
  /** The member voted for in this term, or NO_NODE. Invariant: it changes at most once per term, from NO_NODE. */
  vote: NodeId;
  role: Role = 'follower';
  leader: NodeId = NO_NODE;
  /** `config.termFloor` until this member has known a leader, and then 0. */
  termFloor: Term;

  /** Ticks since the leader's last message (follower), election start (candidate) or last CheckQuorum (leader). */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** In ticks, randomized again for every election, so that split votes do not repeat forever (Raft §5.2). */
  electionTimeout = 0;
  earlyElection: EarlyElection | undefined;

  /** Candidate only: each voter's response in the current election. */
  votes = new Map<NodeId, boolean>();
  /** Leader only: the replication progress of every member of the configuration, including this one. */
  progress = new Map<NodeId, Progress>();
  readonly rounds = new ReadRounds();
  /** Leader only: the target of a leadership transfer. `transferElapsed` counts the ticks since it began. */
  transferee: NodeId = NO_NODE;
  transferElapsed = 0;
  /** Leader only: bytes of the entries appended in this term that are not committed yet. */
  uncommittedBytes = 0;
  /** Follower only: IDs of the ReadIndex requests forwarded to the current leader that have no response yet. */
  readonly forwardedReads = new Set<number>();

  readonly messages: Message[] = [];
  readonly afterSave: Message[] = [];
  readonly reads: ReadState[] = [];
  readonly droppedReads: number[] = [];
  /** A received snapshot that the next Ready passes to the node for installation. */
  snapshot: SnapshotMeta | undefined;

  constructor(config: RaftConfig, init: RaftInit, random: Random) {
    this.config = config;
    this.random = random;
    this.term = init.hardState.term;
    this.termFloor = config.termFloor ?? 0;
    this.vote = init.hardState.vote;
    this.log = new RaftLog({
      start: init.start,
      entries: init.entries,
      // The state machine's writes may reach the disk before the hard state does. An applied entry is always committed.
      commitIndex: Math.max(init.hardState.commit, init.appliedIndex),
      appliedIndex: init.appliedIndex,
    });
    this.membership = new Membership({ index: init.start.index, conf: init.start.conf });
    for (const entry of init.entries) this.membership.append(entry);
    this.resetElectionTimeout();
  }

  get id(): NodeId {
    return this.config.id;
  }
  get conf(): ConfState {
    return this.membership.current;
  }
  /** Leader only: whether all configuration changes are applied, including those of earlier leaders. */
  get isConfKnown(): boolean {
    const { appliedIndex } = this.log;
    return this.membership.currentIndex <= appliedIndex && this.log.termAt(appliedIndex) === this.term;
  }
  get isVoter(): boolean {
    return isVoter(this.conf, this.id);
  }
  /**
   * Whether this member may campaign. Voters may, and so may a member whose removal is in its log but not committed.
   * The remaining members may lack that entry, and then cannot elect a leader without this member (Thesis §4.2.2). Such
   * a member does not count its own vote.
   */
  get mayLead(): boolean {
    return this.isVoter || isVoter(this.membership.at(this.log.commitIndex), this.id);
  }
  /** Whether a leader sent a message within the election timeout. If so, this member refuses votes (Thesis §4.2.3). */
  get hasLiveLeader(): boolean {
    return this.leader !== NO_NODE && this.electionElapsed < this.config.electionTicks;
  }
  /** Whether the log ends with an entry of the current leader, and so is a prefix of that leader's log (Raft §5.3). */
  get hasMatchedLeader(): boolean {
    return this.leader !== NO_NODE && this.log.lastTerm === this.term;
  }

  becomeFollower(term: Term, leader: NodeId): void {
    this.#reset(term);
    this.role = 'follower';
    this.leader = leader;
    if (leader !== NO_NODE) this.termFloor = 0;
  }

  /** Starts a pre-vote. The term stays unchanged, so a partitioned member disrupts nothing (Thesis §9.6). */
  becomePreCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign');
    this.#reset(this.term);
    this.role = 'preCandidate';
  }

  becomeCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign');
    const floor = membersOf(this.conf).length > 1 ? this.termFloor : 0;
    this.#reset(Math.max(this.term + 1, floor));
    this.role = 'candidate';
    this.vote = this.id;
  }

  becomeLeader(): void {
    assert(this.role === 'candidate', 'only a candidate becomes leader', { role: this.role });
    this.#reset(this.term);
    this.role = 'leader';
    this.leader = this.id;
    this.termFloor = 0;
  }

  resetElectionTimeout(): void {
    // The random range is narrower than the Raft thesis's [T, 2T), where T is `electionTicks`. That shortens outages,
    // and pre-votes make the extra split votes cheap. It excludes T, at which peers may still consider the leader
    // alive.
    const { electionTicks } = this.config;
    const few = Math.min(Math.ceil(electionTicks / 2), DISTINCT_TIMEOUTS_MIN);
    this.electionTimeout = electionTicks + 1 + this.random.below(Math.max(Math.ceil(electionTicks / 4), few));
  }

  send(message: Message): void {
    assert(message.to !== this.id, 'a member does not send messages to itself', { type: message.type });
    this.messages.push(message);
  }

  /** Queues a message that must not be sent until the current Ready is durable, such as a vote or an append ack. */
  sendAfterSave(message: Message): void {
    assert(message.to !== this.id, 'a member does not send messages to itself', { type: message.type });
    this.afterSave.push(message);
  }

  /** Removes the entries after `index`, and rolls back the configuration changes among them. */
  truncateAfter(index: LogIndex): void {
    this.log.truncateAfter(index);
    this.membership.truncateAfter(index);
  }

  append(entry: Entry): void {
    this.log.append(entry);
    this.membership.append(entry);
  }

  #reset(term: Term): void {
    assert(term >= this.term, 'terms never fall', { term, current: this.term });
    if (term !== this.term) {
      this.term = term;
      this.vote = NO_NODE;
    }
    this.leader = NO_NODE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.resetElectionTimeout();
    this.votes.clear();
    this.progress.clear();
    this.transferee = NO_NODE;
    this.transferElapsed = 0;
    this.uncommittedBytes = 0;
    for (const read of [...this.rounds.drop(this.id), ...this.forwardedReads]) this.droppedReads.push(read);
    this.forwardedReads.clear();
  }
}
