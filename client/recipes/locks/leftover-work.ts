/**
 * Warns of work that outlives the callback of `lead`. The term has then ended, but none of its signals aborts. A remaining
 * abort listener is no evidence of such work, because `fetch` and `Promise.race` leave listeners in correct callbacks.
 */
import { type Logger, warnOnce } from '../../lib/logger.js';
import type { Grant } from './grant.js';

export class LeftoverWork {
  readonly #logger: Logger;
  readonly #grant: Grant;
  #hasLeftTimer = false;
  #hasResigned = false;

  constructor(logger: Logger, grant: Grant) {
    this.#logger = logger;
    this.#grant = grant;
  }

  /** Runs the callback. If it never awaits, no other code runs meanwhile, so any additional timer is the callback's. */
  async run<Result>(callback: () => Promise<Result> | Result): Promise<Result> {
    let hasNewTimer = false;
    // The `await` below takes one microtask if the callback never awaits, and this reset takes two.
    void Promise.resolve()
      .then()
      .then(() => (hasNewTimer = false));
    const timers = countTimers();
    const pending = callback();
    hasNewTimer = countTimers() > timers;
    const result = await pending;
    this.#hasLeftTimer = hasNewTimer;
    this.#hasResigned = this.#grant.state === 'released';
    return result;
  }

  /** Warns of a timer now, and of any later check of the term's `signals`. Call it after the release. */
  report(signals: readonly AbortSignal[]): void {
    if (this.#hasResigned || this.#grant.stopSignal.aborted) return;
    if (this.#hasLeftTimer) return this.#warn('a timer that it started is still running');
    for (const signal of signals) {
      const get = (): boolean => {
        Reflect.deleteProperty(signal, 'aborted');
        this.#warn('a signal of the term is still in use');
        return signal.aborted;
      };
      Reflect.defineProperty(signal, 'aborted', { get, configurable: true });
    }
  }

  #warn(fact: string): void {
    warnOnce(
      this.#logger,
      'work after lead',
      `the lead callback of ${this.#grant.label} has returned, but ${fact}. The term has ended, its signals will not abort, ` +
        'and another instance may lead. Return only after term.stopSignal aborts, or use election.campaign()',
    );
  }
}

/** Counts the timers that keep the process alive. Returns 0 in a runtime that does not list them. */
function countTimers(): number {
  return process.getActiveResourcesInfo?.().filter((kind) => kind === 'Timeout').length ?? 0;
}
