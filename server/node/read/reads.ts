/**
 * Holds reads until this member's state is fresh enough to serve them.
 *
 * Linearizable reads (ReadIndex, Thesis §6.4) share one confirmation round, and the next round starts when it
 * completes. An unanswered round is retried under a new token, because a response to the old token does not cover reads
 * that arrived later. The last round also bounds the staleness of this member's state. Session reads wait only for a
 * revision.
 */
import { QuorateError } from '../../lib/quorate-error.ts';
import type { ReadState } from '../../raft/ready.ts';
import type { LogIndex } from '../../raft/types.ts';
import { LIMITS } from '../limits.ts';
import { type ReadWaiter, RevisionWaits } from './revision-waits.ts';

export interface ReadPoints {
  /** Starts a ReadIndex round and returns its token, or undefined if no leader is known. */
  requestRead(): number | undefined;
  forgetRead(token: number): void;
}

interface Round {
  readonly token: number;
  readonly waiters: ReadWaiter[];
  readonly requestedAt: number;
}

/** A completed ReadIndex round. The state at `index` includes every write acknowledged before `requestedAt`. */
interface Confirmed {
  readonly index: LogIndex;
  readonly waiters: readonly ReadWaiter[];
  readonly requestedAt: number;
}

/** Bounds on the staleness of a member's state, as times on its monotonic clock. */
export interface Freshness {
  /** The applied state includes every write that was acknowledged before this time. */
  readonly freshAt: number;
  /** When the last ReadIndex round that a quorum confirmed was started. Its index may not be applied yet. */
  readonly confirmedAt: number;
}

export class Reads implements Freshness {
  readonly #points: ReadPoints;
  /** A ReadIndex round without a response for this long is retried. */
  readonly #retryMs: number;
  #waiting: ReadWaiter[] = [];
  #round: Round | undefined;
  /** ReadIndex rounds that a quorum has confirmed and that wait for their index to be applied, lowest index first. */
  #confirmed: Confirmed[] = [];
  #size = 0;
  #earliestDeadline = Infinity;
  readonly #forRevisions = new RevisionWaits();
  #confirmedAt = -Infinity;
  #freshAt = -Infinity;

  constructor(points: ReadPoints, retryMs: number) {
    this.#points = points;
    this.#retryMs = retryMs;
  }

  get size(): number {
    return this.#size + this.#forRevisions.size;
  }

  get freshAt(): number {
    return this.#freshAt;
  }

  get confirmedAt(): number {
    return this.#confirmedAt;
  }

  /** Queues a linearizable read, or one that waits only for `revision`. Throws TOO_MANY_REQUESTS when full. */
  add(waiter: ReadWaiter, revision?: number): void {
    if (this.size >= LIMITS.readsMax) {
      throw new QuorateError('TOO_MANY_REQUESTS', `${LIMITS.readsMax} reads are already pending`);
    }
    if (revision !== undefined) this.#forRevisions.add(revision, waiter);
    else {
      this.#size += 1;
      this.#waiting.push(waiter);
    }
    this.#earliestDeadline = Math.min(this.#earliestDeadline, waiter.deadline);
  }

  get canStartRound(): boolean {
    return this.#round === undefined && this.#waiting.length > 0;
  }

  /** Starts a ReadIndex round for all waiting reads, unless one is in progress. */
  startRound(now: number): void {
    if (!this.canStartRound) return;
    const token = this.#points.requestRead();
    if (token === undefined) return;
    this.#round = { token, waiters: this.#waiting, requestedAt: now };
    this.#waiting = [];
  }

  confirmed(state: ReadState): void {
    const round = this.#round;
    if (round?.token !== state.token) return;
    this.#round = undefined;
    const { waiters, requestedAt } = round;
    this.#confirmed.push({ index: state.index, waiters, requestedAt });
    this.#confirmedAt = requestedAt;
  }

  dropped(token: number): void {
    if (this.#round?.token === token) this.#giveUpRound();
  }

  /** Serves the reads that the in-memory state, now at `appliedIndex` and `revision`, satisfies. */
  release(appliedIndex: LogIndex, revision: number): void {
    this.#releaseConfirmed(appliedIndex);
    this.#forRevisions.release(revision);
  }

  #releaseConfirmed(appliedIndex: LogIndex): void {
    for (let head = this.#confirmed[0]; head !== undefined && head.index <= appliedIndex; head = this.#confirmed[0]) {
      const { waiters, requestedAt } = head;
      this.#freshAt = requestedAt;
      let notified = 0;
      try {
        for (const waiter of waiters) {
          notified += 1;
          this.#size -= 1;
          waiter.ready();
        }
      } finally {
        // If a read's callback threw, the node stops. Keep the remaining reads, so that the shutdown rejects them.
        if (notified < waiters.length) this.#confirmed[0] = { ...head, waiters: waiters.slice(notified) };
        else this.#confirmed.shift();
      }
    }
  }

  tick(now: number): void {
    if (this.#round !== undefined && now - this.#round.requestedAt >= this.#retryMs) {
      this.#points.forgetRead(this.#round.token);
      this.#giveUpRound();
    }
    if (now >= this.#earliestDeadline) this.#expire(now);
  }

  failAll(error: QuorateError): void {
    this.#filter((waiter) => {
      waiter.failed(error);
      return false;
    });
    this.#forRevisions.failAll(error);
  }

  #giveUpRound(): void {
    const waiters = this.#round?.waiters ?? [];
    this.#round = undefined;
    this.#waiting = [...waiters, ...this.#waiting];
  }

  #expire(now: number): void {
    this.#earliestDeadline = this.#forRevisions.expire(now);
    this.#filter((waiter) => {
      if (waiter.deadline <= now) {
        waiter.failed(new QuorateError('TIMEOUT', 'the read was not confirmed in time'));
        return false;
      }
      this.#earliestDeadline = Math.min(this.#earliestDeadline, waiter.deadline);
      return true;
    });
  }

  #filter(keep: (waiter: ReadWaiter) => boolean): void {
    const kept = (waiters: readonly ReadWaiter[]): ReadWaiter[] => {
      const rest = waiters.filter(keep);
      this.#size -= waiters.length - rest.length;
      return rest;
    };
    this.#waiting = kept(this.#waiting);
    if (this.#round !== undefined) this.#round = { ...this.#round, waiters: kept(this.#round.waiters) };
    this.#confirmed = this.#confirmed.map((one) => ({ ...one, waiters: kept(one.waiters) }));
  }
}
