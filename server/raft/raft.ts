/**
 * The Raft core: messages, ticks and proposals go in, and a Ready comes out. It is synchronous and deterministic, and
 * uses no disk, network or clock. This file handles terms and dispatches by role. ready.ts defines the contract with
 * the node, which drives the core.
 */
import { assert, assertNever } from '../../common/assert.ts';
import type { Random } from '../lib/random.ts';
import { campaign, countVote, handleVoteResponse, tickElection } from './candidate.ts';
import { type RaftConfig, assertConfig } from './config.ts';
import { Core, NO_NODE, type RaftInit } from './core.ts';
import { forgetLeader } from './early-election.ts';
import {
  assertCommittedAgree,
  followLeader,
  handleAppendRequest,
  handleHeartbeat,
  handleInstallSnapshot,
  handleVoteRequest,
} from './follower.ts';
import {
  appendOwn,
  awaitCommit,
  handleAppendResponse,
  handleFollowerExit,
  handleHeartbeatResponse,
  handleOwnSave,
  handleReadRequest,
  replicate,
  startTransfer,
  tickLeader,
} from './leader.ts';
import { entryBytes } from './log.ts';
import { type ConfChange, changeConf } from './membership.ts';
import type { PeerStatus } from './progress.ts';
import { readToken } from './read-index.ts';
import type { Ready } from './ready.ts';
import type { ConfState, EntryId, HardState, LogIndex, Message, NodeId, Role, SnapshotMeta, Term } from './types.ts';

export type ProposeResult =
  { readonly ok: true; readonly id: EntryId } | { readonly ok: false; readonly reason: ProposeRefusal };

export type ProposeRefusal =
  | 'notLeader'
  | 'transferring'
  /** The proposal would exceed `uncommittedBytesMax`. */
  | 'tooManyUncommitted'
  /** An earlier configuration change is not applied yet, or no entry of this term is committed yet. */
  | 'confChangePending'
  | 'invalidConfChange';

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: NodeId;
  /** 0n if no leader is known. */
  readonly leader: NodeId;
  readonly conf: ConfState;
  readonly startIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly stableIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly logBytes: number;
  readonly uncommittedBytes: number;
  readonly waitingReads: number;
  readonly transferee: NodeId;
  readonly peers: readonly PeerStatus[];
}

export interface ReadyOptions {
  readonly canApply: boolean;
  readonly deferCommitUpdates?: boolean;
}

type CoreFacts = 'role' | 'term' | 'leader' | 'transferee' | 'conf' | 'commitIndex' | 'appliedIndex' | 'termAt';
/** The parts of Raft that are cheap to read, for frequent callers that would otherwise use `status()`. */
export type CoreView = Pick<Raft, CoreFacts>;

interface OutstandingHardState {
  readonly saveId: number;
  readonly hardState: HardState;
}

export class Raft {
  readonly #core: Core;
  #lastSaveId = 0;
  #readCounter = 0;
  /** The hard state last handed to the node for writing. It may not be durable yet. */
  #handedHardState: HardState;
  #durableHardState: HardState;
  #outstandingHardStates: OutstandingHardState[] = [];

  constructor(config: RaftConfig, init: RaftInit, random: Random) {
    assertConfig(config);
    this.#core = new Core(config, init, random);
    this.#handedHardState = this.#hardState();
    this.#durableHardState = this.#handedHardState;
  }

  get id(): NodeId {
    return this.#core.id;
  }
  get role(): Role {
    return this.#core.role;
  }
  get term(): Term {
    return this.#core.term;
  }
  get leader(): NodeId {
    return this.#core.leader;
  }
  get commitIndex(): LogIndex {
    return this.#core.log.commitIndex;
  }
  get appliedIndex(): LogIndex {
    return this.#core.log.appliedIndex;
  }
  get stableIndex(): LogIndex {
    return this.#core.log.stableIndex;
  }
  /** The extent of the log in memory. Cheaper than `status()`. */
  get logSize(): Pick<RaftStatus, 'startIndex' | 'lastIndex' | 'logBytes'> {
    const { startIndex, lastIndex, bytes } = this.#core.log;
    return { startIndex, lastIndex, logBytes: bytes };
  }
  get conf(): ConfState {
    return this.#core.conf;
  }
  /** Leader only: whether the state machine has applied every membership change so far. */
  get isConfKnown(): boolean {
    return this.#core.isConfKnown;
  }
  get hasMatchedLeader(): boolean {
    return this.#core.hasMatchedLeader;
  }
  /** The target of the leadership transfer in progress, or 0n. Proposals are rejected during a transfer. */
  get transferee(): NodeId {
    return this.#core.transferee;
  }
  /** Returns the configuration in effect at `index`, which must not precede the start of the log. */
  confAt(index: LogIndex): ConfState {
    return this.#core.membership.at(index);
  }

  tick(): void {
    if (this.#core.role === 'leader') tickLeader(this.#core);
    else tickElection(this.#core);
  }

  /** In how many ticks a heartbeat, a quorum check or an election is due. 0 while leadership or the log is unsettled. */
  get idleTicks(): number {
    const { role, leader, transferee, log, config, electionElapsed, electionTimeout, heartbeatElapsed } = this.#core;
    if (leader === NO_NODE || transferee !== NO_NODE || log.appliedIndex < log.lastIndex) return 0;
    if (role !== 'leader') return electionTimeout - electionElapsed;
    return Math.min(config.heartbeatTicks - heartbeatElapsed, config.electionTicks - electionElapsed);
  }

  /** Starts an election now, as on a timeout. Has no effect on a leader or on a member that may not lead. */
  campaign(): void {
    if (this.#core.role !== 'leader') campaign(this.#core);
  }

  /** Appends `data` to the leader's log. Success means appended, not committed: wait for the entry `id`. */
  propose(data: Uint8Array): ProposeResult {
    const refusal = this.#refusal();
    if (refusal !== undefined) return { ok: false, reason: refusal };
    const { uncommittedBytes, config } = this.#core;
    const bytes = entryBytes({ kind: 'normal', term: 0, index: 0, data });
    // With nothing uncommitted, accept a proposal of any size, or one above the limit could never succeed.
    if (uncommittedBytes > 0 && uncommittedBytes + bytes > config.uncommittedBytesMax) {
      return { ok: false, reason: 'tooManyUncommitted' };
    }
    return { ok: true, id: appendOwn(this.#core, { kind: 'normal', data }) };
  }

  /**
   * Appends one of the leader's own commands, such as a cluster time advance or a lease expiry. It is exempt from
   * `uncommittedBytesMax`. Otherwise client writes could fill that budget throughout an overload, and the locks of dead
   * holders would never be released. Callers must bound their entries in flight.
   */
  proposeOwn(data: Uint8Array): ProposeResult {
    const refusal = this.#refusal();
    if (refusal !== undefined) return { ok: false, reason: refusal };
    return { ok: true, id: appendOwn(this.#core, { kind: 'normal', data }) };
  }

  /**
   * Proposes a change of one member. It is rejected until the previous change is applied and an entry of this term is
   * committed. Without the second rule, changes by two leaders can produce disjoint majorities (Ongaro, raft-dev 2015).
   */
  proposeConfChange(change: ConfChange, data: Uint8Array): ProposeResult {
    const refusal = this.#refusal();
    if (refusal !== undefined) return { ok: false, reason: refusal };
    const { log, membership, term } = this.#core;
    if (membership.currentIndex > log.appliedIndex || log.termAt(log.commitIndex) !== term) {
      return { ok: false, reason: 'confChangePending' };
    }
    const conf = changeConf(membership.current, change);
    if (conf === undefined) return { ok: false, reason: 'invalidConfChange' };
    return { ok: true, id: appendOwn(this.#core, { kind: 'conf', data, conf }) };
  }

  /**
   * Starts a linearizable read (ReadIndex) and returns its token, or undefined if no leader is known. The token comes
   * back in Ready.reads or Ready.droppedReads. If a message is lost, it never does: call `forgetRead` and retry.
   */
  requestRead(): number | undefined {
    const core = this.#core;
    if (core.leader === NO_NODE) return undefined;
    this.#readCounter += 1;
    const token = readToken(core.config.boot, this.#readCounter);
    if (core.role === 'leader') {
      handleReadRequest(core, core.id, token);
      return token;
    }
    if (core.forwardedReads.size >= core.config.pendingReadsMax) {
      core.droppedReads.push(token);
      return token;
    }
    core.forwardedReads.add(token);
    core.send({ type: 'readIndexRequest', from: core.id, to: core.leader, term: core.term, token });
    return token;
  }

  /** Abandons a forwarded read, so that it no longer counts against `pendingReadsMax`. */
  forgetRead(token: number): void {
    this.#core.forwardedReads.delete(token);
  }

  /**
   * Transfers leadership to `to` once its log has caught up. Proposals are rejected meanwhile, for at most one election
   * timeout. Returns false if this member is not the leader, or if `to` is this member, a learner or unknown.
   */
  transferLeadership(to: NodeId): boolean {
    return this.#core.role === 'leader' && startTransfer(this.#core, to);
  }

  /** Makes a leader step down, for use when its own disk or process has become unreliable. */
  stepDown(): void {
    if (this.#core.role === 'leader') this.#core.becomeFollower(this.#core.term, NO_NODE);
  }

  /** Reports that the stream to `peer` broke. A leader then probes the peer, as inflight appends are probably lost. */
  reportUnreachable(peer: NodeId): void {
    const progress = this.#core.progress.get(peer);
    if (progress?.mode === 'replicate') progress.becomeProbe();
  }

  /** Reports that the process of `peer` has probably exited. If it was the leader, an election starts early. */
  reportExited(peer: NodeId): void {
    if (this.#core.role === 'leader') handleFollowerExit(this.#core, peer);
    else forgetLeader(this.#core, peer);
  }

  /** Reports the end of a snapshot transfer. `index` is that of the installed snapshot, or undefined on failure. */
  reportSnapshot(peer: NodeId, index: LogIndex | undefined): void {
    this.#core.progress.get(peer)?.snapshotEnded(index);
  }

  step(message: Message): void {
    const core = this.#core;
    if (message.to !== core.id || message.from === core.id) return;
    if (message.term > core.term) {
      if (!this.#adoptTerm(message)) return;
    } else if (message.term < core.term) {
      this.#answerOldTerm(message);
      return;
    }
    this.#dispatch(message);
  }

  /** Throws OtherHistoryError if the current leader has appended `entry` in place of one that is committed here. */
  checkLeaderEntry(entry: EntryId): void {
    if (entry.term === this.#core.term) assertCommittedAgree(this.#core, [entry]);
  }

  /** Whether work is queued for `ready()`. It ignores the appends that a leader generates only inside `ready()`. */
  get hasReady(): boolean {
    const { log, messages, afterSave, reads, droppedReads, snapshot } = this.#core;
    const waiting = messages.length + afterSave.length + reads.length + droppedReads.length;
    if (waiting > 0 || snapshot !== undefined) return true;
    return log.hasUnhanded || log.applicableIndex > log.appliedIndex || this.#changedHardState() !== undefined;
  }

  /** Whether some peer can be sent a commit index that it needs and that no message in flight carries. */
  get hasCommitUpdates(): boolean {
    const { id, log, progress } = this.#core;
    for (const [peer, one] of progress) if (peer !== id && one.needsCommitUpdate(log.commitIndex)) return true;
    return false;
  }

  /** Requests that `peer`, which forwarded the proposal at `index`, be notified as soon as that entry is committed. */
  awaitCommit(peer: NodeId, index: LogIndex): void {
    awaitCommit(this.#core, peer, index);
  }

  /**
   * Returns the work accumulated since the last call, or undefined if there is none. With `deferCommitUpdates`, a new
   * commit index is sent only to peers on which a request awaits it; the caller must check `hasCommitUpdates` later.
   */
  ready(options: ReadyOptions = { canApply: true }): Ready | undefined {
    const core = this.#core;
    if (core.role === 'leader') replicate(core, options.deferCommitUpdates);
    const saveId = this.#lastSaveId + 1;
    const hardState = this.#changedHardState();
    const snapshot = core.snapshot;
    const entries = core.log.handOut(saveId);
    const mustSync = this.#mustSync(hardState) || entries.length > 0 || snapshot !== undefined;
    const committed = options.canApply
      ? core.log.nextToApply(core.config.applyPageBytesMax, core.config.applyPageEntriesMax)
      : [];
    const ready: Ready = {
      saveId,
      hardState,
      entries,
      snapshot,
      mustSync,
      messages: core.messages.splice(0),
      afterSave: core.afterSave.splice(0),
      committed,
      reads: core.reads.splice(0),
      droppedReads: core.droppedReads.splice(0),
    };
    core.snapshot = undefined;
    if (isEmpty(ready)) return undefined;
    this.#lastSaveId = saveId;
    if (hardState !== undefined) {
      this.#handedHardState = hardState;
      this.#outstandingHardStates.push({ saveId, hardState });
    }
    return ready;
  }

  /** Reports that every Ready up to `saveId` is durable. */
  saved(saveId: number): void {
    assert(saveId <= this.#lastSaveId, 'saved what was never handed out', { saveId, last: this.#lastSaveId });
    const core = this.#core;
    core.log.saved(saveId);
    for (let first = this.#outstandingHardStates[0]; first !== undefined; first = this.#outstandingHardStates[0]) {
      if (first.saveId > saveId) break;
      this.#durableHardState = first.hardState;
      this.#outstandingHardStates.shift();
    }
    if (core.role === 'leader') handleOwnSave(core);
    const { term, vote } = this.#durableHardState;
    // Like any other vote, a candidate's vote for itself counts only once it is durable.
    if (core.role === 'candidate' && term === core.term && vote === core.id) countVote(core, core.id, true);
  }

  /** Reports that the state machine has applied every entry up to `index`. */
  applied(index: LogIndex): void {
    this.#core.log.appliedTo(index);
  }

  /** Trims the log up to `index`, which must be applied and durable. Returns the new start of the log. */
  trimLog(index: LogIndex): SnapshotMeta {
    const { log, membership } = this.#core;
    const id = log.trimTo(index);
    membership.trimTo(index);
    return { ...id, conf: membership.at(index) };
  }

  status(): RaftStatus {
    const core = this.#core;
    const { log } = core;
    return {
      id: core.id,
      role: core.role,
      term: core.term,
      vote: core.vote,
      leader: core.leader,
      conf: core.conf,
      startIndex: log.startIndex,
      appliedIndex: log.appliedIndex,
      commitIndex: log.commitIndex,
      stableIndex: log.stableIndex,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
      logBytes: log.bytes,
      uncommittedBytes: core.uncommittedBytes,
      waitingReads: core.rounds.waiting + core.forwardedReads.size,
      transferee: core.transferee,
      peers: [...core.progress].map(([id, progress]) => ({ id, ...progress.facts })),
    };
  }

  /** Returns the term of an entry, or undefined if it is not in memory. */
  termAt(index: LogIndex): Term | undefined {
    return this.#core.log.termAt(index);
  }

  assertPointers(): void {
    this.#core.log.assertPointers();
  }

  #refusal(): ProposeRefusal | undefined {
    if (this.#core.role !== 'leader') return 'notLeader';
    return this.#core.transferee === NO_NODE ? undefined : 'transferring';
  }

  /**
   * Handles a message with a higher term (Raft §5.1), with exceptions for pre-votes and live leaders. Returns false if
   * the message must be ignored.
   */
  #adoptTerm(message: Message): boolean {
    const core = this.#core;
    switch (message.type) {
      case 'voteRequest':
        // Thesis §4.2.3: a member with a live leader ignores vote requests, except those of a leadership transfer.
        if (!message.pre && !message.transfer && core.hasLiveLeader) return false;
        if (!message.pre) core.becomeFollower(message.term, NO_NODE);
        return true;
      case 'voteResponse':
        // A granted pre-vote carries the future term of the election. A rejection carries the voter's actual term.
        if (!(message.pre && message.granted)) core.becomeFollower(message.term, NO_NODE);
        return true;
      case 'appendRequest':
      case 'heartbeat':
      case 'installSnapshot':
        core.becomeFollower(message.term, message.from);
        return true;
      case 'appendResponse':
      case 'heartbeatResponse':
      case 'timeoutNow':
      case 'readIndexRequest':
      case 'readIndexResponse':
        core.becomeFollower(message.term, NO_NODE);
        return true;
      default:
        return assertNever(message);
    }
  }

  #answerOldTerm(message: Message): void {
    const core = this.#core;
    const { id: from, term } = core;
    const to = message.from;
    if (message.type === 'voteRequest' && message.pre) {
      core.send({ type: 'voteResponse', from, to, term, pre: true, granted: false });
    } else if (message.type === 'appendRequest' || message.type === 'heartbeat') {
      // The sender is the leader of an old term. Responding with the higher term makes it step down.
      core.send({ type: 'heartbeatResponse', from, to, term, readToken: 0 });
    }
  }

  #dispatch(message: Message): void {
    const core = this.#core;
    const isLeader = core.role === 'leader';
    switch (message.type) {
      case 'voteRequest':
        return handleVoteRequest(core, message);
      case 'voteResponse':
        return handleVoteResponse(core, message);
      case 'appendRequest':
        followLeader(core, message.from);
        return handleAppendRequest(core, message);
      case 'heartbeat':
        followLeader(core, message.from);
        return handleHeartbeat(core, message);
      case 'installSnapshot':
        followLeader(core, message.from);
        return handleInstallSnapshot(core, message);
      case 'appendResponse':
        return isLeader ? handleAppendResponse(core, message) : undefined;
      case 'heartbeatResponse':
        return isLeader ? handleHeartbeatResponse(core, message) : undefined;
      case 'readIndexRequest':
        return isLeader ? handleReadRequest(core, message.from, message.token) : undefined;
      case 'timeoutNow':
        return isLeader ? undefined : campaign(core, true);
      case 'readIndexResponse':
        if (core.forwardedReads.delete(message.token)) {
          // A read index always names an entry of the leader's own term.
          this.checkLeaderEntry({ term: message.term, index: message.index });
          core.reads.push({ token: message.token, index: message.index });
        }
        return;
      default:
        return assertNever(message);
    }
  }

  #hardState(): HardState {
    return { term: this.#core.term, vote: this.#core.vote, commit: this.#core.log.commitIndex };
  }

  #changedHardState(): HardState | undefined {
    const now = this.#hardState();
    const last = this.#handedHardState;
    const isSame = now.term === last.term && now.vote === last.vote && now.commit === last.commit;
    return isSame ? undefined : now;
  }

  #mustSync(hardState: HardState | undefined): boolean {
    const last = this.#handedHardState;
    return hardState !== undefined && (hardState.term !== last.term || hardState.vote !== last.vote);
  }
}

function isEmpty(ready: Ready): boolean {
  return (
    ready.hardState === undefined &&
    ready.snapshot === undefined &&
    ready.entries.length === 0 &&
    ready.messages.length === 0 &&
    ready.afterSave.length === 0 &&
    ready.committed.length === 0 &&
    ready.reads.length === 0 &&
    ready.droppedReads.length === 0
  );
}
