/**
 * Detects members whose state has diverged. All members apply the same log, so their state hashes must be equal at the
 * same index. The leader requests each member's hash; a member that differs from the majority has diverged. If no
 * majority agrees, all compared members count as diverged, including the leader, because serving a wrong lock state is
 * worse than stopping. A diverged member records the fact on disk and stops.
 */
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { memberName } from '../../lib/member-name.ts';
import { quorumSize } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { LogIndex, NodeId, Term } from '../../raft/types.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { MemberStore } from '../../storage/member-store.ts';
import type { StateHash } from '../../storage/state-hash.ts';
import { diskFailure, type Fatal } from '../fatal.ts';
import { LIMITS } from '../limits.ts';
import type { NodeOptions } from '../options.ts';
import { isConnected, type PeerTransport, type StateCheck } from '../ports.ts';

export interface HashCheckDeps {
  readonly raft: Pick<
    Raft,
    'id' | 'role' | 'term' | 'leader' | 'conf' | 'commitIndex' | 'isConfKnown' | 'hasMatchedLeader'
  >;
  readonly transport: Pick<PeerTransport, 'send' | 'levelOf'>;
  readonly store: Pick<MemberStore, 'hashes' | 'markDiverged'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly options: Pick<NodeOptions, 'stateCheckMs'>;
  readonly state: () => Pick<StateMachine, 'compactedRevision'>;
  readonly stop: (fatal: Fatal) => void;
}

/** One comparison of all members' state hashes at a single log index. */
interface Round {
  readonly term: Term;
  readonly index: LogIndex;
  readonly sum: StateHash;
  readonly compactedRevision: number;
  readonly beganAt: number;
  requestedAt: number;
  /** State hashes by member, including the leader's own. */
  readonly hashes: Map<NodeId, number>;
}

export class HashCheck {
  readonly #deps: HashCheckDeps;
  #round: Round | undefined;
  /**
   * The connected peers, each with the first log index at which its state hash is comparable. A new member receives the
   * member list before it applies the membership changes in the log. Replaying those changes therefore writes fewer
   * records than on other members, so its hash is not comparable until it has applied them.
   */
  readonly #connected = new Map<NodeId, LogIndex>();
  /** Connected peers that have not been sent a hash request since they connected. */
  readonly #newlyConnected = new Set<NodeId>();
  /** The leader's hash request, kept until this member has applied the requested index. */
  #request: (StateCheck & { readonly from: NodeId }) | undefined;
  /** The last log index at which this member's state hash matched the hashes that it received from other members. */
  #equalAt: LogIndex = 0;
  #hasDiverged = false;

  constructor(deps: HashCheckDeps) {
    this.#deps = deps;
  }

  receive(from: NodeId, check: StateCheck): void {
    if (check.purpose === 'ask') {
      this.#request = { ...check, from };
      this.#respond();
    } else if (check.purpose === 'answer') this.#recordHash(from, check);
    else this.#stopAsDiverged(check);
  }

  /** Rechecks `member` like a newly connected peer: after a snapshot install, it has no hashes for earlier indexes. */
  snapshotInstalled(member: NodeId): void {
    this.#connected.delete(member);
  }

  tick(now: number): void {
    this.#respond();
    const { raft, options } = this.#deps;
    if (raft.role !== 'leader') {
      this.#round = undefined;
      this.#connected.clear();
      this.#newlyConnected.clear();
      return;
    }
    this.#trackConnections();
    const round = this.#round;
    if (round?.term !== raft.term) {
      this.#begin(now);
      return;
    }
    const isOld = now - round.beganAt >= (options.stateCheckMs ?? LIMITS.stateCheckMs);
    const isDue = isOld || round.compactedRevision !== this.#deps.state().compactedRevision;
    // A newly connected peer lacks the state hash for the log index being compared, so start a new comparison. If the
    // hashes differ and none has a majority (a tie), keep the start time, so that the tie-break timeout is not reset.
    if (this.#hasNewlyConnected) this.#begin(now, this.#isTied(round) ? round.beganAt : now);
    // Do not restart a comparison whose hashes differ: that would reset the tie-break timeout.
    else if (isDue && !differs(round)) this.#begin(now);
    else if (now - round.requestedAt >= LIMITS.stateCheckRepeatMs) this.#repeat(round, now);
  }

  #trackConnections(): void {
    const { raft, transport } = this.#deps;
    for (const id of [...raft.conf.voters, ...raft.conf.learners]) {
      if (id === raft.id) continue;
      if (!isConnected(transport, id)) {
        this.#connected.delete(id);
        this.#newlyConnected.delete(id);
        this.#round?.hashes.delete(id);
      } else if (!this.#connected.has(id) && raft.isConfKnown) {
        this.#connected.set(id, raft.commitIndex);
        this.#newlyConnected.add(id);
      }
    }
  }

  /**
   * Whether a newly connected peer's state hash can be compared now. Such a peer is checked before the next periodic
   * check, because it may have restarted and loaded corrupt state.
   */
  get #hasNewlyConnected(): boolean {
    return [...this.#newlyConnected].some((id) => this.#isComparable(id, this.#deps.store.hashes.index));
  }

  #isTied(round: Round): boolean {
    return differs(round) && minorityOf(round.hashes, this.#deps.raft.conf.voters) === undefined;
  }

  #isComparable(id: NodeId, index: LogIndex): boolean {
    return (this.#connected.get(id) ?? Infinity) <= index;
  }

  #begin(now: number, beganAt = now): void {
    const { raft, store, state } = this.#deps;
    const { compactedRevision } = state();
    const { index, latest: sum } = store.hashes;
    const hashes = new Map([[raft.id, sum.sum]]);
    const round = { term: raft.term, index, sum, compactedRevision, beganAt, requestedAt: now };
    this.#round = { ...round, hashes };
    this.#requestMissing(this.#round);
  }

  /** Repeats unanswered hash requests, because messages can be lost. */
  #repeat(round: Round, now: number): void {
    round.requestedAt = now;
    this.#requestMissing(round);
    const diverged = this.#divergedMembers(round);
    this.#reportDiverged(round, diverged);
    // A diverged peer that is still running missed the message that tells it to stop. Start a new comparison, because
    // the peer may no longer have its state hash for the log index of this one.
    if (diverged.length > 0) this.#begin(now);
  }

  #requestMissing({ index, sum, hashes }: Round): void {
    for (const id of this.#connected.keys()) {
      if (hashes.has(id) || !this.#isComparable(id, index)) continue;
      this.#newlyConnected.delete(id);
      this.#deps.transport.send(id, { kind: 'stateCheck', purpose: 'ask', index, sum });
    }
  }

  #respond(): void {
    const { raft, transport, store } = this.#deps;
    const request = this.#request;
    if (request === undefined || store.hashes.index < request.index) return;
    // The hash of a restored member with another history differs too, but its data must not be replaced.
    if (!raft.hasMatchedLeader) return;
    this.#request = undefined;
    const { from, index, sum } = request;
    if (from === raft.leader) store.hashes.follow(index, sum);
    const own = store.hashes.at(index);
    if (own === undefined) return;
    if (isEqual(own, sum)) this.#equalAt = index;
    transport.send(from, { kind: 'stateCheck', purpose: 'answer', index, sum: own });
  }

  #recordHash(from: NodeId, { index, sum }: StateCheck): void {
    const round = this.#round;
    if (round === undefined || round.index !== index || round.sum.origin !== sum.origin) return;
    round.hashes.set(from, sum.sum);
    if (!differs(round)) this.#equalAt = index;
    this.#reportDiverged(round, this.#divergedMembers(round));
  }

  #reportDiverged({ index, sum, hashes }: Round, diverged: readonly NodeId[]): void {
    const { raft, logger, transport } = this.#deps;
    for (const id of diverged) {
      const divergedHash = { origin: sum.origin, sum: hashes.get(id) ?? 0 };
      const check: StateCheck = { kind: 'stateCheck', purpose: 'refute', index, sum: divergedHash };
      if (id === raft.id) this.#stopAsDiverged(check);
      else {
        logger.error('state hash of a member differs', { member: memberName(id), index, equalAt: this.#equalAt });
        transport.send(id, check);
      }
    }
  }

  /**
   * Returns the members whose state hash differs from that of a majority of voters. If the hashes differ and no
   * majority agrees, returns all members that reported one, or none while a missing voter's hash may still arrive
   * within `stateTieTimeoutMs`.
   */
  #divergedMembers(round: Round): readonly NodeId[] {
    if (!differs(round)) return [];
    const { hashes, beganAt } = round;
    const { voters } = this.#deps.raft.conf;
    const isWaiting =
      voters.some((id) => !hashes.has(id)) && this.#deps.clock.now() - beganAt < LIMITS.stateTieTimeoutMs;
    return minorityOf(hashes, voters) ?? (isWaiting ? [] : [...hashes.keys()]);
  }

  #stopAsDiverged({ index, sum }: StateCheck): void {
    const { store, stop } = this.#deps;
    const own = store.hashes.at(index);
    // Ignore the leader's report of divergence unless it quotes this member's hash at `index`. Otherwise the report is
    // about a state that has since been replaced.
    if (this.#hasDiverged || own === undefined || !isEqual(own, sum)) return;
    this.#hasDiverged = true;
    const where = `at index ${index}, revision ${store.hashes.revisionAt(index)}`;
    const error = new Error(
      `the state hash differs from that of other members ${where}; it last matched at index ${this.#equalAt}`,
    );
    store.markDiverged(index).then(
      () => stop({ cause: 'stateDiffers', error }),
      (failure: unknown) => stop(diskFailure(failure)),
    );
  }
}

function differs({ hashes }: Round): boolean {
  return new Set(hashes.values()).size > 1;
}

function isEqual(a: StateHash, b: StateHash): boolean {
  return a.origin === b.origin && a.sum === b.sum;
}

/** Returns the members whose hash differs from that of a majority of voters, or undefined if no majority agrees. */
function minorityOf(hashes: ReadonlyMap<NodeId, number>, voters: readonly NodeId[]): readonly NodeId[] | undefined {
  for (const right of new Set(hashes.values())) {
    const count = voters.filter((id) => hashes.get(id) === right).length;
    if (count >= quorumSize(voters.length)) return [...hashes.keys()].filter((id) => hashes.get(id) !== right);
  }
  return undefined;
}
