/** The consecutive failures of an election or a partition. Outcomes of different clients can arrive in any order. */
import type { Outcome } from './outcome.js';

/** Work keeps failing after this many errors in a row. */
const FAILURES_MIN = 3;
/** The most terms or owners in a series. */
const TOKENS_MAX = 100;
/** Longer than the backoff of a partition, plus the time in which its next failure reaches every member. */
const RECOVERY_MS_MIN = 10_000;
/** Work has recovered when it has run this many times as long as its last failed run. */
const RECOVERY_FACTOR = 2;

export class FailureSeries {
  /** The number of failures by fencing token. */
  readonly #failures = new Map<number, number>();
  /** The token of the newest term that did not fail. */
  #healthyToken = 0;
  #newest: Outcome;
  #startedAt: number;
  #lastAt: number;

  constructor(first: Outcome, now: number) {
    this.#newest = first;
    this.#startedAt = now;
    this.#lastAt = now;
  }

  get newest(): Outcome {
    return this.#newest;
  }
  get startedAt(): number {
    return this.#startedAt;
  }
  get lastAt(): number {
    return this.#lastAt;
  }
  get count(): number {
    return [...this.#failures.values()].reduce((sum, count) => sum + count, 0);
  }
  get keepsFailing(): boolean {
    return this.count >= FAILURES_MIN;
  }
  /** How long the work must run to count as recovered. */
  get recoveryMs(): number {
    return Math.max(RECOVERY_MS_MIN, RECOVERY_FACTOR * this.#newest.durationMs);
  }

  /** Records that the work has failed `count` times under the token of `outcome`. A repeated outcome counts once. */
  add(outcome: Outcome, count: number, now: number): void {
    const { token } = outcome;
    if (token <= this.#healthyToken) return;
    if (this.#failures.size === 0) this.#startedAt = now;
    this.#lastAt = now;
    if (token >= this.#newest.token) this.#newest = outcome;
    this.#failures.set(token, count);
    if (this.#failures.size <= TOKENS_MAX) return;
    const [firstReported] = this.#failures.keys();
    if (firstReported !== undefined) this.#failures.delete(firstReported);
  }

  /** Forgets the failures up to `token`. */
  endAt(token: number): void {
    this.#healthyToken = Math.max(this.#healthyToken, token);
    for (const failed of this.#failures.keys()) if (failed <= token) this.#failures.delete(failed);
  }
}
