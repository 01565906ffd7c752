/**
 * The backoff that a client's transactions on one key share. Each transaction's own backoff does not lower the client's
 * request rate, because the next transaction uses the pause. With many clients, those attempts slow down every commit.
 */
import { BACKOFF_CAP_MS } from '../../core/backoff.ts';
import type { Random } from '../../lib/random.ts';

/** Commits whose durations differ by more than this have waited in a queue. Constant latency is only distance. */
const QUEUE_DELAY_MS = 50;
/** A function is slow if it takes more than this many times as long as its commit. */
const SLOW_FACTOR = 3;

/** An attempt that failed because `key` had changed. */
export interface Conflict {
  readonly key: Buffer;
  readonly functionMs: number;
  readonly commitMs: number;
}

export class Contention {
  /** The transactions in progress whose last conflict was on this key. */
  calls = 0;
  /** The total duration of the finished turns. */
  #totalTurnMs = 0;
  #commits = 0;
  #commitMsMin = Infinity;
  #commitMsMax = 0;
  /** Whether a conflict has followed the last commit. */
  #isLosing = false;
  /** The end of the backoff after the last conflict, once a transaction has needed it. */
  #resumeAt: number | undefined;

  recordTurn(durationMs: number): void {
    this.#totalTurnMs += durationMs;
  }

  recordConflict({ functionMs, commitMs }: Conflict, isInTurn: boolean): void {
    this.#commitMsMin = Math.min(this.#commitMsMin, commitMs);
    this.#commitMsMax = Math.max(this.#commitMsMax, commitMs);
    // A conflict outside a turn, or of a slow function, does not predict a conflict of the next transaction.
    if (!isInTurn || functionMs > SLOW_FACTOR * commitMs) return;
    this.#isLosing = true;
    this.#resumeAt = undefined;
  }

  recordCommit(): void {
    this.#commits += 1;
    this.#isLosing = false;
  }

  /**
   * Returns how long a transaction that has `leftMs` until its deadline defers its turn. Against a writer that does not
   * back off, a pause only loses attempts. So the result is 0 unless the cluster is busy, and the client's waiting
   * transactions cannot finish in time.
   */
  pauseMs(now: number, leftMs: number, random: Random): number {
    const otherCalls = this.calls - 1;
    const queueMs = (otherCalls * this.#totalTurnMs) / (this.#commits + 1);
    const isBusy = this.#commitMsMax - this.#commitMsMin > QUEUE_DELAY_MS;
    if (!this.#isLosing || !isBusy || queueMs <= leftMs) return 0;
    const halfMs = Math.floor(Math.min(BACKOFF_CAP_MS, leftMs) / 2);
    this.#resumeAt ??= now + halfMs + random.below(halfMs + 1);
    const pauseMs = Math.max(0, Math.floor(this.#resumeAt - now));
    return pauseMs < leftMs ? pauseMs : 0;
  }
}
