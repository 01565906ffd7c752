/**
 * Validates membership changes before the leader appends them. Like etcd, it rejects a change that would leave the
 * cluster without a reachable quorum. `Raft.proposeConfChange` enforces one change at a time.
 */
import { memberName } from '../../lib/member-name.ts';
import type { ErrorCode } from '../../lib/quorate-error.ts';
import { type ConfChange, isLearner, isVoter } from '../../raft/membership.ts';
import { isQuorum, quorumSize } from '../../raft/quorum.ts';
import type { ProposeResult, Raft } from '../../raft/raft.ts';
import type { NodeId, Term } from '../../raft/types.ts';
import type { Caller } from '../../state/model/caller.ts';
import type { ChangeMemberCommand } from '../../state/model/command.ts';
import { levelOf } from '../../state/command-level.ts';
import type { MemberInfo } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { decodeCommand } from '../codec/command-codec.ts';
import { isBatch } from '../codec/entry-batch.ts';
import { isConnected, type PeerTransport, type RefusedForward } from '../ports.ts';

export interface ConfChangesDeps {
  readonly raft: Pick<Raft, 'id' | 'conf' | 'isConfKnown' | 'propose' | 'proposeConfChange' | 'status'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  /** Returns the state machine. Its member list is current, because membership changes are applied one at a time. */
  readonly machine: () => Pick<StateMachine, 'memberRecords' | 'authorize'>;
  /** Only the leader checks this limit, before it appends a change, so members may have different values. */
  readonly learnersMax?: number | undefined;
}

/** The error that the client gets when the leader does not append its command. */
export type Refusal = NonNullable<RefusedForward['refusal']>;

export type Appended =
  | ProposeResult
  | { readonly ok: false; readonly reason: 'refused'; readonly refusal: Refusal }
  /** A member removal must wait until a quorum of the remaining voters has responded. Retry soon. */
  | { readonly ok: false; readonly reason: 'unconfirmed' }
  /** Whether the command fits into the heap is known only when the requests in progress have ended. Retry soon. */
  | { readonly ok: false; readonly reason: 'heapInUse' };

/** Default maximum number of learners, as in etcd. Those that will be promoted automatically do not count. */
const LEARNERS_MAX = 1;
/** The fraction of the leader's log that a learner must have before it can be promoted. */
const IN_SYNC_SHARE = 0.9;
/** A pending member removal is forgotten after this many ticks. While a client waits for it, it is retried sooner. */
const FORGET_TICKS = 20;
const CHANGES_LEVEL = levelOf({ kind: 'changeMember', change: 'promote', id: 0n, peerUrls: [] });

export class ConfChanges {
  readonly #deps: ConfChangesDeps;
  /**
   * The voter whose removal is pending, and each peer's count of heartbeat responses when the removal was first
   * requested. The removal proceeds once the counts show that a quorum of the remaining voters has responded since.
   */
  #leaving: { readonly id: NodeId; readonly term: Term; readonly answers: ReadonlyMap<NodeId, number> } | undefined;
  #idleTicks = 0;

  constructor(deps: ConfChangesDeps) {
    this.#deps = deps;
  }

  /**
   * Appends a command of any kind to the leader's log, and first validates it if it changes the membership. `level` is
   * the feature level (version of the log's command set) that the command requires.
   */
  append(data: Uint8Array, level: number): Appended {
    const { raft } = this.#deps;
    const logged = changeIn(data, level);
    if (logged === undefined) return raft.propose(data);
    // Wait until earlier membership changes are applied: an outdated member list could make a valid change fail.
    if (!raft.isConfKnown) return { ok: false, reason: 'confChangePending' };
    const { command, caller } = logged;
    // Validate now: a configuration change takes effect when it is appended, and cannot be rejected at apply time.
    const refusal = this.#deps.machine().authorize(caller, command) ?? this.#refusal(command);
    if (refusal !== undefined) return { ok: false, reason: 'refused', refusal };
    if (!this.#isConfirmed(command)) return { ok: false, reason: 'unconfirmed' };
    const change = confChangeOf(command);
    return change === undefined ? raft.propose(data) : raft.proposeConfChange(change, data);
  }

  tick(): void {
    this.#idleTicks += 1;
    if (this.#idleTicks > FORGET_TICKS) this.#leaving = undefined;
  }

  /**
   * For the removal of a voter, returns whether a quorum of the remaining voters has responded since the removal was
   * first requested. An open connection proves nothing, because a dead peer's connection looks open for a while.
   */
  #isConfirmed({ change, id, replaces }: ChangeMemberCommand): boolean {
    const { raft } = this.#deps;
    const leaving = change === 'replace' ? replaces : id;
    if ((change !== 'remove' && change !== 'replace') || leaving === undefined || isLearner(raft.conf, leaving))
      return true;
    const { term, peers } = raft.status();
    const answers = new Map(peers.map((peer) => [peer.id, peer.answers]));
    if (this.#leaving?.id !== leaving || this.#leaving.term !== term) this.#leaving = { id: leaving, term, answers };
    this.#idleTicks = 0;
    const before = this.#leaving.answers;
    const hasAnswered = (voter: NodeId): boolean => (answers.get(voter) ?? 0) > (before.get(voter) ?? 0);
    return isQuorum(
      this.#voters().filter((voter) => voter !== leaving),
      (voter) => voter === raft.id || hasAnswered(voter),
    );
  }

  #refusal({ change, id, peerUrls, replaces = 0n }: ChangeMemberCommand): Refusal | undefined {
    const { conf } = this.#deps.raft;
    const records = this.#deps.machine().memberRecords();
    const members = records.filter(({ isRemoved }) => isRemoved !== true);
    const isNew = change === 'add' || change === 'addLearner';
    // A delayed request to add a member can arrive after that member was added and removed again.
    if ((isNew || change === 'replace') && records.some((record) => record.id === id && record.isRemoved === true)) {
      return refuse('MEMBER_NOT_FOUND', `${memberName(id)} was removed, and its id cannot be reused`);
    }
    const concerned = change === 'replace' ? replaces : id;
    const isKnown = members.some((member) => member.id === concerned);
    if (!isNew && !isKnown) return refuse('MEMBER_NOT_FOUND', memberName(concerned));
    const taken = members.find(
      (member) => member.id !== concerned && member.peerUrls.some((url) => peerUrls.includes(url)),
    );
    if (taken !== undefined) return refuse('PEER_URL_EXISTS', `${memberName(taken.id)} has ${taken.peerUrls.join()}`);
    switch (change) {
      case 'update':
        return undefined;
      case 'addLearner': {
        const learners = conf.learners.filter((learner) => !this.#willVote(learner)).length;
        const { learnersMax = LEARNERS_MAX } = this.#deps;
        if (learners < learnersMax) return undefined;
        return refuse('TOO_MANY_LEARNERS', `${learners} of at most ${learnersMax}`);
      }
      case 'add':
        return this.#checkAddVoter(members);
      case 'promote':
        return this.#checkPromotion(members, id);
      case 'replace':
        // Never replace a member that is still connected: it is evidently running, so the request may be a mistake.
        if (this.#isConnected(replaces))
          return refuse('UNHEALTHY_CLUSTER', `${memberName(replaces)} is still connected`);
        return isLearner(conf, replaces) ? undefined : this.#checkRemoveVoter(members, replaces);
      case 'remove':
        return isLearner(conf, id) ? undefined : this.#checkRemoveVoter(members, id);
    }
  }

  #checkPromotion(members: readonly MemberInfo[], id: NodeId): Refusal | undefined {
    const { raft } = this.#deps;
    if (isVoter(raft.conf, id)) return refuse('MEMBER_NOT_LEARNER', memberName(id));
    // Until a learner has started, any process with its URL and an empty disk can take its member ID. If it were
    // promoted now, two processes could vote under that ID.
    if (!isStarted(members, id)) return refuse('LEARNER_NOT_READY', `${memberName(id)} has not started yet`);
    const { peers, lastIndex } = raft.status();
    const match = peers.find((peer) => peer.id === id)?.match ?? 0;
    if (match >= lastIndex * IN_SYNC_SHARE) return undefined;
    return refuse('LEARNER_NOT_READY', `${memberName(id)} has ${match} of ${lastIndex} entries`);
  }

  #checkAddVoter(members: readonly MemberInfo[]): Refusal | undefined {
    const voters = this.#voters();
    // A single voter may always add a second one. The check below would demand two running voters, the quorum of the
    // new configuration, so the cluster could never grow.
    if (voters.length === 1) return undefined;
    const quorum = quorumSize(voters.length + 1);
    const running = voters.filter((id) => isStarted(members, id)).length;
    if (running < quorum) return refuse('NOT_ENOUGH_STARTED', `${running} members have started, ${quorum} are needed`);
    return this.#checkConnected(voters, quorum);
  }

  #checkRemoveVoter(members: readonly MemberInfo[], id: NodeId): Refusal | undefined {
    const rest = this.#voters().filter((voter) => voter !== id);
    if (rest.length === 0) return refuse('NOT_ENOUGH_STARTED', 'it is the only member');
    const quorum = quorumSize(rest.length);
    const running = rest.filter((voter) => isStarted(members, voter)).length;
    if (running < quorum)
      return refuse('NOT_ENOUGH_STARTED', `${running} of the ${quorum} members that are needed would remain`);
    // Require a connected quorum of the remaining voters. A removal takes effect as soon as it is appended, so the
    // removed member's vote no longer counts. Without that quorum, this leader could neither commit the removal nor be
    // reelected.
    return this.#checkConnected(rest, quorum);
  }

  #checkConnected(voters: readonly NodeId[], quorum: number): Refusal | undefined {
    const connected = voters.filter((id) => this.#isConnected(id)).length;
    return connected >= quorum
      ? undefined
      : refuse('UNHEALTHY_CLUSTER', `the leader reaches ${connected} of the ${quorum} members that are needed`);
  }

  /** Returns the voters, including learners that will be promoted automatically. */
  #voters(): readonly NodeId[] {
    const { voters, learners } = this.#deps.raft.conf;
    return [...voters, ...learners.filter((id) => this.#willVote(id))];
  }

  #willVote(id: NodeId): boolean {
    return this.#deps
      .machine()
      .memberRecords()
      .some((member) => member.id === id && member.willVote === true);
  }

  #isConnected(id: NodeId): boolean {
    const { raft, transport } = this.#deps;
    return id === raft.id || isConnected(transport, id);
  }
}

/**
 * Returns the membership change in `data`, if any. `level` is the feature level that the proposal needs. Every
 * membership change needs CHANGES_LEVEL or higher, so a proposal with a lower level is not decoded.
 */
function changeIn(data: Uint8Array, level: number): { command: ChangeMemberCommand; caller: Caller } | undefined {
  if (level < CHANGES_LEVEL || isBatch(data)) return undefined;
  const { command, caller } = decodeCommand(data);
  return command.kind === 'changeMember' ? { command, caller } : undefined;
}

/** Returns the Raft configuration change for a command, or undefined if the command only updates peer URLs. */
function confChangeOf({ change, id, replaces = 0n }: ChangeMemberCommand): ConfChange | undefined {
  if (change === 'update') return undefined;
  if (change === 'replace') return { kind: 'replace', id, replaces };
  return { kind: change === 'add' ? 'addLearner' : change, id };
}

function isStarted(members: readonly MemberInfo[], id: NodeId): boolean {
  return members.some((member) => member.id === id && member.name !== '');
}

function refuse(code: ErrorCode, detail: string): Refusal {
  return { code, detail };
}
