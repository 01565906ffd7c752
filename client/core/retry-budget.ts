/**
 * A token bucket that limits retries to about 20 % of calls, so that they do not overload a struggling cluster. The
 * reserve lets a client with little traffic retry through a leader election.
 */
const RESERVE = 50;
const PER_CALL = 0.2;

export class RetryBudget {
  #tokens = RESERVE;

  /** Adds the tokens that one new call earns. */
  deposit(): void {
    this.#tokens = Math.min(RESERVE, this.#tokens + PER_CALL);
  }

  /** Takes the token for one retry. Returns false if the budget is used up. */
  withdraw(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }
}
