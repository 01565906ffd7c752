/**
 * ReadIndex: linearizable reads without log entries (Thesis §6.4). A round records the commit index, then confirms
 * leadership with a heartbeat quorum. Round numbers are never reused, so a response to an older round cannot confirm a
 * newer one. A response to a newer round confirms all older rounds, because its heartbeat was sent later.
 */
import { isQuorum } from './quorum.ts';
import type { LogIndex, NodeId } from './types.ts';

/** The product of these periods is 2^53, because members of every release reject a token that is not a safe integer. */
const TOKEN_PERIOD = { reads: 2 ** 32, boots: 2 ** 21 } as const;

/**
 * Returns the ID of a member's ReadIndex request number `count` since its start number `boot`. Both parts wrap: tokens
 * are only compared for equality, and no response stays in flight for a whole period. The count never carries into the
 * boot, where it would repeat the tokens of the next start.
 */
export function readToken(boot: number, count: number): number {
  return (boot % TOKEN_PERIOD.boots) * TOKEN_PERIOD.reads + (count % TOKEN_PERIOD.reads);
}

/** A pending read: the member that requested it (the leader or a follower) and the request ID that it chose. */
export interface ReadRequest {
  readonly from: NodeId;
  readonly token: number;
}

export interface ConfirmedRead extends ReadRequest {
  readonly index: LogIndex;
}

interface Round {
  readonly number: number;
  readonly index: LogIndex;
  readonly requests: ReadRequest[];
}

export class ReadRounds {
  #lastNumber = 0;
  /** Batches of ReadIndex requests that wait for a quorum of heartbeat responses, oldest first. */
  #rounds: Round[] = [];
  /** The newest ReadIndex round that each voter has confirmed with a heartbeat response. */
  #answered = new Map<NodeId, number>();
  /** Reads held until this leader commits an entry of its own term. */
  #held: ReadRequest[] = [];

  /** The number of the newest unconfirmed ReadIndex round, or 0 if there is none. Heartbeats carry it. */
  get newest(): number {
    return this.#rounds.at(-1)?.number ?? 0;
  }

  get waiting(): number {
    return this.#held.length + this.#rounds.reduce((sum, round) => sum + round.requests.length, 0);
  }

  /** Holds a read until the leader has committed an entry of its term. A duplicate of a held read is ignored. */
  hold(request: ReadRequest): void {
    if (!this.#held.some(({ from, token }) => from === request.from && token === request.token))
      this.#held.push(request);
  }

  start(request: ReadRequest, index: LogIndex): void {
    this.#lastNumber += 1;
    this.#rounds.push({ number: this.#lastNumber, index, requests: [request] });
  }

  /** Starts one ReadIndex round for the reads that awaited this term's first commit. Returns false if none did. */
  startHeld(index: LogIndex): boolean {
    if (this.#held.length === 0) return false;
    this.#lastNumber += 1;
    this.#rounds.push({ number: this.#lastNumber, index, requests: this.#held });
    this.#held = [];
    return true;
  }

  answered(from: NodeId, number: number): void {
    if (number > (this.#answered.get(from) ?? 0)) this.#answered.set(from, number);
  }

  /** Removes and returns the reads of every round that a quorum of `voters` has confirmed. `self` always counts. */
  takeConfirmed(voters: readonly NodeId[], self: NodeId): readonly ConfirmedRead[] {
    const confirmed: ConfirmedRead[] = [];
    for (let round = this.#rounds[0]; round !== undefined; round = this.#rounds[0]) {
      const { number, index } = round;
      if (!isQuorum(voters, (id) => id === self || (this.#answered.get(id) ?? 0) >= number)) break;
      this.#rounds.shift();
      for (const request of round.requests) confirmed.push({ ...request, index });
    }
    return confirmed;
  }

  /** Discards all pending reads when leadership ends. Returns the tokens of the reads that `self` requested. */
  drop(self: NodeId): readonly number[] {
    const requests = [...this.#held, ...this.#rounds.flatMap((round) => round.requests)];
    this.#held = [];
    this.#rounds = [];
    this.#answered.clear();
    return requests.filter((request) => request.from === self).map((request) => request.token);
  }
}
