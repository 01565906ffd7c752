/** Schedules reconnects: immediately after the first failure, then with backoff. Replaces a rejected token first. */
import { ReconnectBackoff } from '../../core/backoff.js';
import type { QuorateError } from '../../core/quorate-error.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
import type { Tokens } from '../authenticator.js';

export interface ReconnectionDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly tokens: Pick<Tokens, 'refresh'>;
  readonly connect: () => void;
  /** Called when the token refresh fails. Reconnecting continues, because an operator may fix the user's account. */
  readonly onRefused: (error: QuorateError) => void;
}

export class Reconnection {
  readonly #deps: ReconnectionDeps;
  readonly #backoff: ReconnectBackoff;
  #timer: Timer | undefined;

  constructor(deps: ReconnectionDeps) {
    this.#deps = deps;
    this.#backoff = new ReconnectBackoff(deps.random);
  }

  /** Marks the connection as healthy, so that the next failure reconnects immediately. */
  resetBackoff(): void {
    this.#backoff.reset();
  }

  /** With `isImmediate`, the next attempt has no backoff. */
  again(needsToken = false, isImmediate = false): void {
    this.stop();
    const { clock } = this.#deps;
    const pauseMs = this.#backoff.failed(isImmediate);
    const timer = clock.setTimer(() => {
      if (needsToken) void this.#withToken(timer);
      else this.#deps.connect();
    }, pauseMs);
    this.#timer = timer;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #withToken(timer: Timer): Promise<void> {
    const { tokens, connect, onRefused } = this.#deps;
    try {
      await tokens.refresh();
      if (this.#timer === timer) connect();
    } catch (error) {
      if (this.#timer !== timer) return;
      // Reconnect with the old token: authentication may have been disabled, or only one member may have rejected it.
      this.again();
      onRefused(error as QuorateError);
    }
  }
}
