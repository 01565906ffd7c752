/** The terms of a client: when it closes, their work ends first, and then somebody else leads. */
import { Surroundings } from '../api/call-context.js';
import { withTimeout } from '../calls/with-timeout.js';
import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';

interface Stoppable {
  /** Tells the work of the term to end. */
  stop(): void;
}

const inside = new Surroundings<Stoppable>();

export class Terms {
  readonly #working = new Map<Stoppable, Promise<unknown>>();
  #areOver = false;

  /** Throws CLOSED when no more terms may begin. */
  assertOpen(): void {
    if (this.#areOver) throw new QuorateError('CLOSED');
  }

  get areOver(): boolean {
    return this.#areOver;
  }

  /** `work` ends the term. */
  async lead<Result>(term: Stoppable, work: () => Promise<Result>): Promise<Result> {
    const working = inside.run(term, work);
    this.#working.set(term, working);
    // It may have closed the client at once.
    if (this.#areOver) term.stop();
    try {
      return await working;
    } finally {
      this.#working.delete(term);
    }
  }

  /** Resolves once all terms have ended, or after `timeoutMs`. One around this call would wait for itself, and is not waited for. */
  async end(clock: Clock, timeoutMs: number): Promise<void> {
    this.#areOver = true;
    for (const term of this.#working.keys()) term.stop();
    const around = inside.present;
    const others = [...this.#working].filter(([term]) => !around.includes(term)).map(([, working]) => working);
    await withTimeout(clock, { timeout: timeoutMs }, Promise.allSettled(others)).catch(() => undefined);
  }
}
