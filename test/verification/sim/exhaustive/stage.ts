/**
 * Holds one cluster state and computes its successors. A state is a row of integers: the state's number, each member's
 * state (member-graph.ts), the history (histories.ts), the used budget (budget.ts), and the in-flight messages in no
 * particular order.
 */
import { assert } from '../../../../common/assert.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import type { History, Histories } from './histories.ts';
import type { MemberGraph, MemberState, Step } from './member-graph.ts';
import type { Moves } from './moves.ts';
import { type Outlook, isSpent } from './spent.ts';
import { highShare, lowShare } from './visited.ts';

/** The capacity of a row, far above what any state has needed. */
const ROW_MAX = 4096;
/** The `taken` argument of a step that removes no message from the network. */
export const NOTHING_TAKEN = -1;

export class Stage {
  /** The index of the first message in a row. */
  readonly firstMessage: number;
  /** The currently loaded state. */
  row: Int32Array = new Int32Array(0);
  readonly members: MemberState[] = [];
  history: History;
  /** The two halves of the loaded state's 64-bit hash, for `Visited`. */
  high = 0;
  low = 0;
  /** The successor state that `compose` last built. */
  readonly nextRow = new Int32Array(ROW_MAX);
  nextLength = 0;
  nextHigh = 0;
  nextLow = 0;
  readonly nextMembers: MemberState[] = [];
  nextHistory: History;

  readonly #graph: MemberGraph;
  readonly #moves: Moves;
  readonly #histories: Histories;
  readonly #dropsSpent: boolean;
  readonly #historyPlace: number;
  readonly #usedPlace: number;

  constructor(
    graph: MemberGraph,
    moves: Moves,
    histories: Histories,
    first: readonly MemberState[],
    dropsSpent: boolean,
  ) {
    this.#graph = graph;
    this.#moves = moves;
    this.#histories = histories;
    this.#dropsSpent = dropsSpent;
    this.#historyPlace = 1 + first.length;
    this.#usedPlace = this.#historyPlace + 1;
    this.firstMessage = this.#usedPlace + 1;
    this.history = histories.first;
    this.nextHistory = histories.first;
    this.load(Int32Array.from([0, ...first.map(({ number }) => number), histories.first.number, 0]));
  }

  get used(): number {
    return this.row[this.#usedPlace] ?? 0;
  }

  member(place: number): MemberState {
    return memberAt(this.members, place);
  }

  receiverOf(messageNumber: number): number {
    return placeOf(this.#graph.message(messageNumber).to);
  }

  load(row: Int32Array): void {
    this.row = row;
    this.high = 0;
    this.low = 0;
    for (let place = 1; place < row.length; place += 1) {
      const slot = Math.min(place, this.firstMessage);
      const value = row[place] ?? 0;
      this.high = (this.high + highShare(slot, value)) | 0;
      this.low = (this.low + lowShare(slot, value)) | 0;
    }
    this.members.length = 0;
    for (let place = 1; place < this.#historyPlace; place += 1) this.members.push(this.#graph.state(row[place] ?? 0));
    this.history = this.#histories.history(row[this.#historyPlace] ?? 0);
  }

  /**
   * Builds the successor state in which the member at `place` has taken `step`, the budget is `used`, and the message
   * at row index `taken` is gone. Returns false if the successor is redundant, because it differs only in lost messages
   * and used budget. Throws if an invariant is violated.
   */
  compose(place: number, step: Step, used: number, taken: number): boolean {
    assert(step.failure === undefined, step.failure ?? '');
    const before = this.member(place);
    const { to } = step;
    this.#copyMembers(place, to);
    this.nextHistory =
      to === before ? this.history : this.#histories.after(this.history, before, step, without(this.members, place));
    this.nextHigh = this.high;
    this.nextLow = this.low;
    this.nextLength = 1;
    for (const member of this.nextMembers) this.#put(member.number);
    this.#put(this.nextHistory.number);
    this.#put(used);
    const sentLive = this.#putMessages(before, step, used, taken);
    return to !== before || sentLive;
  }

  #copyMembers(place: number, to: MemberState): void {
    this.nextMembers.length = 0;
    for (const member of this.members) this.nextMembers.push(member);
    this.nextMembers[place] = to;
  }

  /** Appends a value to the fixed-length part of the successor row, and updates its hash. */
  #put(value: number): void {
    const place = this.nextLength;
    const old = this.row[place] ?? 0;
    if (old !== value) {
      this.nextHigh = (this.nextHigh + highShare(place, value) - highShare(place, old)) | 0;
      this.nextLow = (this.nextLow + lowShare(place, value) - lowShare(place, old)) | 0;
    }
    this.nextRow[place] = value;
    this.nextLength += 1;
  }

  /** Appends the in-flight messages to the successor row. Returns whether the step sent a message that is not spent. */
  #putMessages(before: MemberState, step: Step, used: number, taken: number): boolean {
    const { to } = step;
    const isOutlookNew = used !== this.used || changesOutlook(before, to);
    const outlook = this.#outlook(used);
    for (let at = this.firstMessage; at < this.row.length; at += 1) {
      const message = this.row[at] ?? 0;
      if (at === taken || (isOutlookNew && this.#isGone(message, outlook))) {
        this.nextHigh = (this.nextHigh - highShare(this.firstMessage, message)) | 0;
        this.nextLow = (this.nextLow - lowShare(this.firstMessage, message)) | 0;
      } else {
        this.nextRow[this.nextLength] = message;
        this.nextLength += 1;
      }
    }
    let isAnySent = false;
    for (const message of step.sent) {
      if (this.#isGone(message, outlook)) continue;
      isAnySent = true;
      this.nextHigh = (this.nextHigh + highShare(this.firstMessage, message)) | 0;
      this.nextLow = (this.nextLow + lowShare(this.firstMessage, message)) | 0;
      this.nextRow[this.nextLength] = message;
      this.nextLength += 1;
    }
    return isAnySent;
  }

  #outlook(used: number): Outlook {
    const campaigns = this.#moves.campaignsLeft(used);
    let lastTerm = 0;
    for (const { term, role } of this.nextMembers)
      lastTerm = Math.max(lastTerm, role === 'preCandidate' ? term + 1 : term);
    return { lastTerm: lastTerm + campaigns, hasCampaigns: campaigns > 0 };
  }

  /** Returns whether a message is spent by the rules, and delivering it to the real core confirms that. */
  #isGone(messageNumber: number, outlook: Outlook): boolean {
    if (!this.#dropsSpent || !this.#isSpent(messageNumber, outlook)) return false;
    const receiver = memberAt(this.nextMembers, this.receiverOf(messageNumber));
    const { to, sent, failure } = this.#graph.step(receiver, this.#moves.delivery(messageNumber));
    return failure === undefined && to === receiver && sent.every((answer) => this.#isSpent(answer, outlook));
  }

  #isSpent(messageNumber: number, outlook: Outlook): boolean {
    const message = this.#graph.message(messageNumber);
    const sender = memberAt(this.nextMembers, placeOf(message.from));
    return isSpent(message, sender, memberAt(this.nextMembers, placeOf(message.to)), outlook);
  }
}

function changesOutlook(before: MemberState, to: MemberState): boolean {
  return (
    before.role !== to.role ||
    before.term !== to.term ||
    before.durable.term !== to.durable.term ||
    before.durable.vote !== to.durable.vote
  );
}

function placeOf(id: NodeId): number {
  return Number(id) - 1;
}

function memberAt(members: readonly MemberState[], place: number): MemberState {
  const member = members[place];
  assert(member !== undefined, 'no member at this place', { place });
  return member;
}

function without(members: readonly MemberState[], place: number): readonly MemberState[] {
  return members.filter((_, other) => other !== place);
}
