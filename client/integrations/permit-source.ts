import type { Client } from '../client.ts';
import { isQuorateError, type QuorateError } from '../core/quorate-error.ts';
import type { RateDecision, RateLimiter } from '../recipes/data/rate-limiter.ts';

/** The client has no event for every return to `connected`, so its state is polled during an outage. */
const POLL_MS = 100;

/**
 * Takes the permits of an HTTP rate limit. For a limit that fails open, it is a circuit breaker: after a timeout, requests
 * do not wait until the client has reconnected. A limit that fails closed always waits, because that can save the request.
 */
export class PermitSource {
  readonly #client: Client;
  readonly #timeout: number;
  /** The first timeout of the current outage. */
  #failure: QuorateError | undefined;

  constructor(client: Client, timeout: number) {
    this.#client = client;
    this.#timeout = timeout;
  }

  async take(limiter: RateLimiter, failsOpen: boolean): Promise<RateDecision> {
    const failure = this.#failure;
    if (failsOpen && failure !== undefined && this.#isDisconnected) {
      // With an aborted signal, the limiter still decides from its reservation, but sends nothing.
      return limiter.take(1, { signal: AbortSignal.abort(failure) }).catch(() => Promise.reject(failure));
    }
    try {
      return await limiter.take(1, { timeout: this.#timeout });
    } catch (error) {
      if (failsOpen && this.#failure === undefined && isQuorateError(error, 'DEADLINE_EXCEEDED')) {
        this.#failure = error;
        this.#resetWhenConnected();
      }
      throw error;
    }
  }

  get #isDisconnected(): boolean {
    const { state } = this.#client;
    return state === 'connecting' || state === 'leaderless' || state === 'reconnecting';
  }

  #resetWhenConnected(): void {
    if (this.#isDisconnected) this.#client.clock.setTimer(() => this.#resetWhenConnected(), POLL_MS, { unref: true });
    else this.#failure = undefined;
  }
}
