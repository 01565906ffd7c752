/** When to connect again: at once after the first loss, later and later after others, and with a new token where the old one was refused. */
import { backoffMs } from '../../core/backoff.js';
import type { QuorateError } from '../../core/quorate-error.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
import type { Tokens } from '../unary-caller.js';

export interface ReconnectionParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly tokens: Pick<Tokens, 'refresh'>;
  readonly connect: () => void;
  /** No token is to be had. It is tried again all the same: an operator may mend that. */
  readonly onRefused: (error: QuorateError) => void;
}

export class Reconnection {
  readonly #parts: ReconnectionParts;
  #failures = 0;
  #timer: Timer | undefined;

  constructor(parts: ReconnectionParts) {
    this.#parts = parts;
  }

  /** The connection does its job: the next loss is the first one. */
  resetBackoff(): void {
    this.#failures = 0;
  }

  again(needsToken = false): void {
    this.stop();
    const { clock, random } = this.#parts;
    const pauseMs = this.#failures === 0 ? 0 : backoffMs(this.#failures, random);
    this.#failures += 1;
    const timer = clock.setTimer(() => {
      if (needsToken) void this.#withToken(timer);
      else this.#parts.connect();
    }, pauseMs);
    this.#timer = timer;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #withToken(timer: Timer): Promise<void> {
    const { tokens, connect, onRefused } = this.#parts;
    try {
      await tokens.refresh();
      if (this.#timer === timer) connect();
    } catch (error) {
      if (this.#timer !== timer) return;
      // Without a new one: users may not count any more, or only that member did not know this one.
      this.again();
      onRefused(error as QuorateError);
    }
  }
}
