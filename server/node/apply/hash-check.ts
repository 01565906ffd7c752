/**
 * Finds members whose states differ. They apply the same log, so at the same index all must have the same sum. The leader asks each
 * of them for it, and whoever has another one than a majority is wrong. Where no majority tells, all who were compared are
 * refuted, this member included: a lock must not lie. Whoever is refuted notes it on its disk and stops.
 */
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { memberName } from '../../lib/member-name.js';
import { quorumSize } from '../../raft/quorum.js';
import type { Raft } from '../../raft/raft.js';
import type { LogIndex, NodeId, Term } from '../../raft/types.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { MemberStore } from '../../storage/member-store.js';
import type { StateSum } from '../../storage/state-hash.js';
import { diskFailure, type Fatal } from '../fatal.js';
import { LIMITS } from '../limits.js';
import type { NodeOptions } from '../options.js';
import type { PeerTransport, StateCheck } from '../ports.js';

export interface StateComparisonParts {
  readonly raft: Pick<Raft, 'id' | 'role' | 'term' | 'leader' | 'conf' | 'commitIndex' | 'isConfKnown'>;
  readonly transport: Pick<PeerTransport, 'send' | 'levelOf'>;
  readonly store: Pick<MemberStore, 'sums' | 'refute'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly options: Pick<NodeOptions, 'stateCheckMs'>;
  readonly state: () => Pick<StateMachine, 'compactedRevision'>;
  readonly stop: (fatal: Fatal) => void;
}

/** One index at which a leader compares. */
interface Round {
  readonly term: Term;
  readonly index: LogIndex;
  readonly sum: StateSum;
  readonly compactedRevision: number;
  readonly beganAt: number;
  askedAt: number;
  /** This member's own among them. */
  readonly answers: Map<NodeId, number>;
}

export class StateComparison {
  readonly #parts: StateComparisonParts;
  #round: Round | undefined;
  /**
   * Those that the leader can reach, and the first index at which each can be compared. One that has just joined has heard who the members
   * are before it applies how they came, and so writes less up to there.
   */
  readonly #reached = new Map<NodeId, LogIndex>();
  /** Of those, who has come since the round began. */
  readonly #newcomers = new Set<NodeId>();
  /** What a leader has asked, until this member has come to that index. */
  #question: (StateCheck & { readonly from: NodeId }) | undefined;
  /** The last index at which this member was found to agree. */
  #equalAt: LogIndex = 0;
  #isRefuted = false;

  constructor(parts: StateComparisonParts) {
    this.#parts = parts;
  }

  receive(from: NodeId, check: StateCheck): void {
    if (check.purpose === 'ask') {
      this.#question = { ...check, from };
      this.#answer();
    } else if (check.purpose === 'answer') this.#take(from, check);
    else this.#refuted(check);
  }

  /** A member that has installed a snapshot has no sums from before it, so it is compared like a member that has just connected. */
  snapshotInstalled(member: NodeId): void {
    this.#reached.delete(member);
  }

  tick(now: number): void {
    this.#answer();
    const { raft, options } = this.#parts;
    if (raft.role !== 'leader') {
      this.#round = undefined;
      this.#reached.clear();
      this.#newcomers.clear();
      return;
    }
    this.#look();
    const round = this.#round;
    if (round?.term !== raft.term) {
      this.#begin(now);
      return;
    }
    const isOld = now - round.beganAt >= (options.stateCheckMs ?? LIMITS.stateCheckMs);
    const isDue = isOld || round.compactedRevision !== this.#parts.state().compactedRevision;
    // A newcomer may end a doubt, and cannot be asked for the index of this round. The doubt lasts no longer for it.
    if (this.#hasNewcomer) this.#begin(now, this.#isInDoubt(round) ? round.beganAt : now);
    // One in doubt goes on: a new one would forget since when.
    else if (isDue && !differs(round)) this.#begin(now);
    else if (now - round.askedAt >= LIMITS.stateCheckRepeatMs) this.#repeat(round, now);
  }

  #look(): void {
    const { raft, transport } = this.#parts;
    for (const id of [...raft.conf.voters, ...raft.conf.learners]) {
      if (id === raft.id) continue;
      if (transport.levelOf(id) === undefined) {
        this.#reached.delete(id);
        this.#newcomers.delete(id);
        this.#round?.answers.delete(id);
      } else if (!this.#reached.has(id) && raft.isConfKnown) {
        this.#reached.set(id, raft.commitIndex);
        this.#newcomers.add(id);
      }
    }
  }

  /** One that can be compared by now: it may have read another state from its disk than it had. */
  get #hasNewcomer(): boolean {
    return [...this.#newcomers].some((id) => this.#isComparable(id, this.#parts.store.sums.index));
  }

  #isInDoubt(round: Round): boolean {
    return differs(round) && minorityOf(round.answers, this.#parts.raft.conf.voters) === undefined;
  }

  #isComparable(id: NodeId, index: LogIndex): boolean {
    return (this.#reached.get(id) ?? Infinity) <= index;
  }

  #begin(now: number, beganAt = now): void {
    const { raft, store, state } = this.#parts;
    const { compactedRevision } = state();
    const { index, latest: sum } = store.sums;
    const answers = new Map([[raft.id, sum.sum]]);
    const round = { term: raft.term, index, sum, compactedRevision, beganAt, askedAt: now };
    this.#round = { ...round, answers };
    this.#askSilent(this.#round);
  }

  /** Messages are lost; older releases never answer. */
  #repeat(round: Round, now: number): void {
    round.askedAt = now;
    this.#askSilent(round);
    const wrong = this.#wrongOf(round);
    this.#refute(round, wrong);
    // Whoever was refuted before and is still there has not heard of it, and may have forgotten what it had at that index.
    if (wrong.length > 0) this.#begin(now);
  }

  #askSilent({ index, sum, answers }: Round): void {
    for (const id of this.#reached.keys()) {
      if (answers.has(id) || !this.#isComparable(id, index)) continue;
      this.#newcomers.delete(id);
      this.#parts.transport.send(id, { kind: 'stateCheck', purpose: 'ask', index, sum });
    }
  }

  #answer(): void {
    const { raft, transport, store } = this.#parts;
    const question = this.#question;
    if (question === undefined || store.sums.index < question.index) return;
    this.#question = undefined;
    const { from, index, sum } = question;
    if (from === raft.leader) store.sums.follow(index, sum);
    const own = store.sums.at(index);
    if (own === undefined) return;
    if (isEqual(own, sum)) this.#equalAt = index;
    transport.send(from, { kind: 'stateCheck', purpose: 'answer', index, sum: own });
  }

  #take(from: NodeId, { index, sum }: StateCheck): void {
    const round = this.#round;
    if (round === undefined || round.index !== index || round.sum.origin !== sum.origin) return;
    round.answers.set(from, sum.sum);
    if (!differs(round)) this.#equalAt = index;
    this.#refute(round, this.#wrongOf(round));
  }

  #refute({ index, sum, answers }: Round, wrong: readonly NodeId[]): void {
    const { raft, logger, transport } = this.#parts;
    for (const id of wrong) {
      const refuted = { origin: sum.origin, sum: answers.get(id) ?? 0 };
      const check: StateCheck = { kind: 'stateCheck', purpose: 'refute', index, sum: refuted };
      if (id === raft.id) this.#refuted(check);
      else {
        logger.error('the state of a member differs', { member: memberName(id), index, equalAt: this.#equalAt });
        transport.send(id, check);
      }
    }
  }

  /** Nobody as long as a member could still tell who is right. */
  #wrongOf(round: Round): readonly NodeId[] {
    if (!differs(round)) return [];
    const { answers, beganAt } = round;
    const { voters } = this.#parts.raft.conf;
    const isWaiting = voters.some((id) => !answers.has(id)) && this.#parts.clock.now() - beganAt < LIMITS.stateDoubtMs;
    return minorityOf(answers, voters) ?? (isWaiting ? [] : [...answers.keys()]);
  }

  #refuted({ index, sum }: StateCheck): void {
    const { store, stop } = this.#parts;
    const own = store.sums.at(index);
    // Else it is about a state that was replaced since.
    if (this.#isRefuted || own === undefined || !isEqual(own, sum)) return;
    this.#isRefuted = true;
    const where = `at index ${index}, revision ${store.sums.revisionAt(index)}`;
    const error = new Error(`other members have another state ${where}; at index ${this.#equalAt} it was the same`);
    store.refute(index).then(
      () => stop({ cause: 'stateDiffers', error }),
      (failure: unknown) => stop(diskFailure(failure)),
    );
  }
}

function differs({ answers }: Round): boolean {
  return new Set(answers.values()).size > 1;
}

function isEqual(a: StateSum, b: StateSum): boolean {
  return a.origin === b.origin && a.sum === b.sum;
}

/** All that differ from what a majority of the voters has. Undefined: no majority has the same. */
function minorityOf(answers: ReadonlyMap<NodeId, number>, voters: readonly NodeId[]): readonly NodeId[] | undefined {
  for (const right of new Set(answers.values())) {
    const count = voters.filter((id) => answers.get(id) === right).length;
    if (count >= quorumSize(voters.length)) return [...answers.keys()].filter((id) => answers.get(id) !== right);
  }
  return undefined;
}
