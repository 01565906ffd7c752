/** Tracks a client's periods of leadership (terms), so that `close` stops their callbacks before it resigns. */
import { CallContext } from '../../api/call-context.js';
import { waitAtMost } from '../../calls/waiting.js';
import { QuorateError } from '../../core/quorate-error.js';
import type { Clock } from '../../lib/clock.js';

interface Stoppable {
  /** Aborts the signal of this period of leadership, so that the application's `lead` callback returns. */
  stop(): void;
}

const inside = new CallContext<Stoppable>();

export class ActiveTerms {
  readonly #working = new Map<Stoppable, Promise<unknown>>();
  #areOver = false;

  /** Throws CLOSED once the client is closing. */
  assertOpen(): void {
    if (this.#areOver) throw new QuorateError('CLOSED');
  }

  get areOver(): boolean {
    return this.#areOver;
  }

  /** Runs and tracks `work` for one period of election leadership, `term`. `work` must resign before it settles. */
  lead<Result>(term: Stoppable, work: () => Promise<Result>): Promise<Result> {
    return this.track(term, inside.run(term, work));
  }

  /** Makes `close` stop `term` and wait for `working`, even if `working` itself calls `close`. */
  async track<Result>(term: Stoppable, working: Promise<Result>): Promise<Result> {
    this.#working.set(term, working);
    // `work` may have closed the client synchronously, before this leadership (`term`) was added to `#working`.
    if (this.#areOver) term.stop();
    try {
      return await working;
    } finally {
      this.#working.delete(term);
    }
  }

  /** Stops all terms and waits up to `timeoutMs` for their callbacks, except a callback that itself made this call. */
  async end(clock: Clock, timeoutMs: number): Promise<void> {
    this.#areOver = true;
    for (const term of this.#working.keys()) term.stop();
    const around = inside.active;
    const others = [...this.#working].filter(([term]) => !around.includes(term)).map(([, working]) => working);
    await waitAtMost(clock, timeoutMs, Promise.allSettled(others));
  }
}
