/**
 * Decides whether this member is useful to clients. It sends no messages and sets no timers: it observes the Raft
 * messages, and the leader adds to each heartbeat what a follower cannot know by itself.
 *
 * Time is the sum of the Raft ticks, which skip most of a process pause, so a paused member does not blame its peers.
 */
import { isQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { AppendRequest, Heartbeat, LeaderView, LogIndex, Message, NodeId, Term } from '../../raft/types.ts';
import { type NodeOptions, tickMs } from '../options.ts';

/**
 * `leaderless`: the member has no two-way contact with a leader, or the leader has none with a quorum. `lagging`: the
 * member applies committed entries much later than other members.
 */
export type ServingState = 'serving' | 'leaderless' | 'lagging';

/** Silence or lag is tolerated for this many election timeouts or heartbeat intervals, whichever is longer. */
const TOLERATED = { elections: 0.6, heartbeats: 3 } as const;
/** A member stays ready for this many election timeouts after it stops serving, which outlasts an election. */
export const READY_ELECTIONS = 3;
/** Beyond this many targets, the newest one is replaced. */
const TARGETS_MAX = 256;

export class Serving {
  readonly #raft: Raft;
  readonly #options: NodeOptions;
  readonly #toleratedMs: number;
  readonly #listeners: ((state: ServingState) => void)[] = [];
  #state: ServingState = 'leaderless';
  #time = 0;
  #changedAt = 0;
  #servedAt = -Infinity;
  /** The term of the last known leader, and when that leader became known. */
  #term: Term = 0;
  #termSince = 0;
  /** The last contact with a leader. On the leader, the last time at which it had a quorum. */
  #contactAt = -Infinity;
  readonly #receivedAt = new Map<NodeId, number>();
  /** From the leader's last heartbeat. Undefined before the first one. */
  #view: LeaderView | undefined;
  /** When the oldest ReadIndex request without a response was sent. */
  #readSentAt = Infinity;
  /** Log indexes that other members have reached and this member has not, oldest first. */
  readonly #targets: { readonly index: LogIndex; readonly since: number }[] = [];

  constructor(raft: Raft, options: NodeOptions) {
    this.#raft = raft;
    this.#options = options;
    this.#toleratedMs = Math.max(TOLERATED.elections * options.electionMs, TOLERATED.heartbeats * options.heartbeatMs);
  }

  get state(): ServingState {
    return this.#state;
  }

  /** For how long the state has been `leaderless`, or 0 in another state. */
  get leaderlessMs(): number {
    return this.#state === 'leaderless' ? this.#time - this.#changedAt : 0;
  }

  get hasServedRecently(): boolean {
    return this.#time - this.#servedAt < READY_ELECTIONS * this.#options.electionMs;
  }

  onChange(listener: (state: ServingState) => void): void {
    this.#listeners.push(listener);
  }

  /** Observes a message that the Raft core has just processed. */
  received(message: Message): void {
    if (message.term !== this.#raft.term) return;
    this.#checkTerm();
    const { type, from } = message;
    if (type === 'heartbeat' || type === 'appendRequest') this.#receivedFromLeader(message);
    else if (type === 'heartbeatResponse' || type === 'appendResponse') this.#receivedAt.set(from, this.#time);
    else if (type === 'readIndexResponse') this.#readSentAt = Infinity;
  }

  readSent(): void {
    this.#readSentAt = Math.min(this.#readSentAt, this.#time);
  }

  /** Leader only: whether the member `id` has responded recently. */
  responds(id: NodeId): boolean {
    return id === this.#raft.id || this.#isRecent(this.#receivedAt.get(id) ?? this.#termSince);
  }

  /** Leader only: whether `peer` or a quorum has stopped responding. */
  isCutOff(peer: NodeId): boolean {
    this.#checkTerm();
    return !this.responds(peer) || !this.#hasQuorum;
  }

  tick(ticks: number, hasState: boolean): void {
    this.#time += ticks * tickMs(this.#options);
    this.#evaluate(hasState);
  }

  /** Called after each loop iteration, so that a recovery does not wait for a tick. */
  update(hasState: boolean): void {
    if (this.#state !== 'serving' || !hasState) this.#evaluate(hasState);
  }

  stop(): void {
    this.#set('leaderless');
  }

  #receivedFromLeader(message: Heartbeat | AppendRequest): void {
    if (message.type === 'heartbeat') this.#view = message.view;
    // Until a heartbeat brings the leader's view, only the periodic reads of the health check reveal a one-way cut.
    const isCutOff = this.#view?.isCutOff ?? !this.#isRecent(this.#readSentAt);
    this.#contactAt = isCutOff ? -Infinity : this.#time;
    // With the leader's applied index as the target, an entry that is slow to apply on all members makes none lag.
    this.#addTarget(this.#view?.applied ?? message.commit);
  }

  #checkTerm(): void {
    const { term, leader } = this.#raft;
    if (term === this.#term || leader === 0n) return;
    this.#term = term;
    this.#termSince = this.#time;
    this.#receivedAt.clear();
    this.#view = undefined;
    this.#readSentAt = Infinity;
  }

  #isRecent(time: number): boolean {
    return this.#time - time < this.#toleratedMs;
  }

  get #hasQuorum(): boolean {
    return isQuorum(this.#raft.conf.voters, (id) => this.responds(id));
  }

  /** A leader lags only if its disk is behind those of a majority, so the only member of a cluster never lags. */
  get #reachedIndex(): LogIndex {
    return this.#raft.role === 'leader' ? this.#raft.stableIndex : this.#raft.appliedIndex;
  }

  #addTarget(index: LogIndex): void {
    if (index <= (this.#targets.at(-1)?.index ?? this.#reachedIndex)) return;
    if (this.#targets.length >= TARGETS_MAX) this.#targets.pop();
    // After a restart or a partition, the missing entries may be of any age.
    this.#targets.push({ index, since: this.#state === 'leaderless' ? -Infinity : this.#time });
  }

  #evaluate(hasState: boolean): void {
    this.#checkTerm();
    if (this.#raft.role === 'leader') {
      this.#contactAt = this.#hasQuorum ? this.#time : -Infinity;
      this.#addTarget(this.#raft.commitIndex);
    }
    while ((this.#targets[0]?.index ?? Infinity) <= this.#reachedIndex) this.#targets.shift();
    const lagMs = this.#time - (this.#targets[0]?.since ?? this.#time);
    // A member recovers only at half the limit, so that a lag near the limit does not make the state flap.
    const lagMsMax = this.#state === 'serving' ? this.#toleratedMs : this.#toleratedMs / 2;
    if (!this.#isRecent(this.#contactAt)) this.#set('leaderless');
    // The data of a member that has just started may be a restored copy with another history.
    else if (this.#servedAt === -Infinity && !this.#raft.hasMatchedLeader) this.#set('lagging');
    else this.#set(!hasState || lagMs >= lagMsMax || this.#view?.isSlow === true ? 'lagging' : 'serving');
  }

  #set(state: ServingState): void {
    if (state === 'serving') this.#servedAt = this.#time;
    if (state === this.#state) return;
    this.#state = state;
    this.#changedAt = this.#time;
    for (const listener of this.#listeners) listener(state);
  }
}
