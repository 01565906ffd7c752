/**
 * Changes of the membership on their way into a leader's log. The cluster must be able to do with each: as etcd does, the
 * leader refuses what would leave it without a majority that is there. One at a time: raft/membership.ts.
 */
import { memberName } from '../../lib/member-name.js';
import type { ErrorCode } from '../../lib/quorate-error.js';
import type { ConfChange } from '../../raft/membership.js';
import { isLearner, isVoter } from '../../raft/membership.js';
import { isQuorum, quorumSize } from '../../raft/quorum.js';
import type { ProposeResult, Raft } from '../../raft/raft.js';
import type { NodeId, Term } from '../../raft/types.js';
import type { Caller } from '../../state/model/caller.js';
import type { ChangeMemberCommand } from '../../state/model/command.js';
import { levelOf } from '../../state/model/command-kinds.js';
import type { MemberInfo } from '../../state/model/result.js';
import type { StateMachine } from '../../state/state-machine.js';
import { decodeCommand } from '../codec/command-codec.js';
import type { PeerTransport } from '../ports.js';

export interface MemberChangesParts {
  readonly raft: Pick<Raft, 'id' | 'conf' | 'isConfKnown' | 'propose' | 'proposeConfChange' | 'status'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  /** Up to date: a change is refused until the one before it is applied. */
  readonly machine: () => Pick<StateMachine, 'memberRecords' | 'authorize'>;
}

/** Why the leader does not append a command, for the client. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly detail: string;
}

export type Appended =
  | ProposeResult
  | { readonly ok: false; readonly reason: 'refused'; readonly refusal: Refusal }
  /** To be asked again soon. */
  | { readonly ok: false; readonly reason: 'unconfirmed' };

/** As etcd has it. */
const LEARNERS_MAX = 1;
/** Of the leader's log: what a learner must have to be promoted. */
const IN_SYNC_SHARE = 0.9;
/** Whoever still wants the change has asked again by then. */
const FORGET_TICKS = 20;
const CHANGES_LEVEL = levelOf({ kind: 'changeMember', change: 'promote', id: 0n, peerUrls: [] });

export class MemberChanges {
  readonly #parts: MemberChangesParts;
  /** Who is to go, and the answers of each member when that was first asked for. */
  #leaving: { readonly id: NodeId; readonly term: Term; readonly answers: ReadonlyMap<NodeId, number> } | undefined;
  #idleTicks = 0;

  constructor(parts: MemberChangesParts) {
    this.#parts = parts;
  }

  /** For a leader: appends a command of any kind, which needs `level`. */
  append(data: Uint8Array, level: number): Appended {
    const { raft } = this.#parts;
    const logged = changeIn(data, level);
    if (logged === undefined) return raft.propose(data);
    // A refusal is final, and an older state would refuse what the client was just told.
    if (!raft.isConfKnown) return { ok: false, reason: 'confChangePending' };
    const { command, caller } = logged;
    // It cannot be refused any more once it is appended.
    const refusal = this.#parts.machine().authorize(caller, command) ?? this.#refusal(command);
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
   * Whether a majority of those who stay has answered since the change was asked for. The connection of one that has died looks open for
   * a while.
   */
  #isConfirmed({ change, id, replaces }: ChangeMemberCommand): boolean {
    const { raft } = this.#parts;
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

  /**
   * Whether it cannot wait until all members are there: it takes one away, which may be the way to that, or says that one has no space
   * left, and soon none would be there.
   */
  isRepair(data: Uint8Array, level: number): boolean {
    if (level < CHANGES_LEVEL) return false;
    const { command } = decodeCommand(data);
    if (command.kind === 'changeAlarm') return command.change === 'raise';
    return command.kind === 'changeMember' && (command.change === 'remove' || command.change === 'replace');
  }

  #refusal({ change, id, peerUrls, replaces = 0n }: ChangeMemberCommand): Refusal | undefined {
    const { conf } = this.#parts.raft;
    const records = this.#parts.machine().memberRecords();
    const members = records.filter(({ isRemoved }) => isRemoved !== true);
    const isNew = change === 'add' || change === 'addLearner';
    // The request may have been under way for longer than the member was there.
    if ((isNew || change === 'replace') && records.some((record) => record.id === id && record.isRemoved === true)) {
      return refuse('MEMBER_NOT_FOUND', `${memberName(id)} was removed, and its id never comes back`);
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
        if (learners < LEARNERS_MAX) return undefined;
        return refuse('TOO_MANY_LEARNERS', `${learners} of at most ${LEARNERS_MAX}`);
      }
      case 'add':
        return this.#whyNoMoreVoters(members);
      case 'promote':
        return this.#whyNotReady(members, id);
      case 'replace':
        // It may be the one that is right, and the newcomer a mistake.
        if (this.#isThere(replaces)) return refuse('UNHEALTHY_CLUSTER', `${memberName(replaces)} is there`);
        return isLearner(conf, replaces) ? undefined : this.#whyNoFewerVoters(members, replaces);
      case 'remove':
        return isLearner(conf, id) ? undefined : this.#whyNoFewerVoters(members, id);
    }
  }

  #whyNotReady(members: readonly MemberInfo[], id: NodeId): Refusal | undefined {
    const { raft } = this.#parts;
    if (isVoter(raft.conf, id)) return refuse('MEMBER_NOT_LEARNER', memberName(id));
    // Until then whoever has its address and an empty disk gets its id, and would not know of its votes.
    if (!isStarted(members, id)) return refuse('LEARNER_NOT_READY', `${memberName(id)} has not told its name`);
    const { peers, lastIndex } = raft.status();
    const match = peers.find((peer) => peer.id === id)?.match ?? 0;
    if (match >= lastIndex * IN_SYNC_SHARE) return undefined;
    return refuse('LEARNER_NOT_READY', `${memberName(id)} has ${match} of ${lastIndex} entries`);
  }

  #whyNoMoreVoters(members: readonly MemberInfo[]): Refusal | undefined {
    const voters = this.#voters();
    // One alone would never get a second one otherwise.
    if (voters.length === 1) return undefined;
    const quorum = quorumSize(voters.length + 1);
    const running = voters.filter((id) => isStarted(members, id)).length;
    if (running < quorum) return refuse('NOT_ENOUGH_STARTED', `${running} members have started, ${quorum} are needed`);
    return this.#whyNotThere(voters, quorum);
  }

  #whyNoFewerVoters(members: readonly MemberInfo[], id: NodeId): Refusal | undefined {
    const rest = this.#voters().filter((voter) => voter !== id);
    if (rest.length === 0) return refuse('NOT_ENOUGH_STARTED', 'it is the only member');
    const quorum = quorumSize(rest.length);
    const running = rest.filter((voter) => isStarted(members, voter)).length;
    if (running < quorum)
      return refuse('NOT_ENOUGH_STARTED', `${running} of the ${quorum} members that are needed would remain`);
    // The change takes effect when it is appended. If those who stay cannot commit it, the leader could never lead again without them, not
    // even with the one that it removes.
    return this.#whyNotThere(rest, quorum);
  }

  #whyNotThere(voters: readonly NodeId[], quorum: number): Refusal | undefined {
    const there = voters.filter((id) => this.#isThere(id)).length;
    return there >= quorum
      ? undefined
      : refuse('UNHEALTHY_CLUSTER', `the leader reaches ${there} of the ${quorum} members that are needed`);
  }

  /** With those that are about to vote. */
  #voters(): readonly NodeId[] {
    const { voters, learners } = this.#parts.raft.conf;
    return [...voters, ...learners.filter((id) => this.#willVote(id))];
  }

  #willVote(id: NodeId): boolean {
    return this.#parts
      .machine()
      .memberRecords()
      .some((member) => member.id === id && member.willVote === true);
  }

  #isThere(id: NodeId): boolean {
    const { raft, transport } = this.#parts;
    return id === raft.id || transport.levelOf(id) !== undefined;
  }
}

/** Only commands that need a level can be one, and few do. */
function changeIn(data: Uint8Array, level: number): { command: ChangeMemberCommand; caller: Caller } | undefined {
  if (level < CHANGES_LEVEL) return undefined;
  const { command, caller } = decodeCommand(data);
  return command.kind === 'changeMember' ? { command, caller } : undefined;
}

/** Undefined: the configuration stays as it is. */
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
