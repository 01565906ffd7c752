/**
 * Warns of work that outlives the callback of `lead`. The term has then ended, but none of its signals aborts. A remaining
 * abort listener alone is no evidence of such work, because `fetch` and `Promise.race` leave listeners in correct callbacks.
 */
import { getEventListeners } from 'node:events';
import { type Logger, warnOnce } from '../../lib/logger.js';
import type { Grant } from './grant.js';

export class LeftoverWork {
  readonly #logger: Logger;
  readonly #grant: Grant;
  readonly #signals: readonly AbortSignal[];
  #hasLeftTimer = false;
  #hasResigned = false;

  constructor(logger: Logger, grant: Grant, signals: readonly AbortSignal[]) {
    this.#logger = logger;
    this.#grant = grant;
    this.#signals = signals;
  }

  /**
   * Runs the callback. It has left a timer of the term if it adds both a timer and an abort listener, and returns without
   * an `await`. No other code runs between the counts, so the differences are the callback's own.
   */
  async run<Result>(callback: () => Promise<Result> | Result): Promise<Result> {
    let hasAwaited = false;
    afterReturn(() => (hasAwaited = true));
    const listenersBefore = this.#countListeners();
    const timersBefore = countTimers();
    const pending = callback();
    const hasAddedBoth = this.#countListeners() > listenersBefore && countTimers() > timersBefore;
    const result = await pending;
    this.#hasLeftTimer = hasAddedBoth && !hasAwaited;
    this.#hasResigned = this.#grant.state === 'released';
    return result;
  }

  /** Warns of a timer now, and of any later check of the term's signals. Call it after the release. */
  report(): void {
    if (this.#hasResigned || this.#grant.stopSignal.aborted) return;
    if (this.#hasLeftTimer) return this.#warn('its timer and its abort listener remain');
    for (const signal of this.#signals) {
      const get = (): boolean => {
        Reflect.deleteProperty(signal, 'aborted');
        this.#warn('a signal of the term is still in use');
        return signal.aborted;
      };
      Reflect.defineProperty(signal, 'aborted', { get, configurable: true });
    }
  }

  #countListeners(): number {
    return this.#signals.flatMap((signal) => getEventListeners(signal, 'abort')).length;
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

/** Calls `action` after two microtasks. A callback that returns without another `await` is seen to end after one. */
function afterReturn(action: () => void): void {
  void Promise.resolve().then().then(action);
}

/** Counts the timers that keep the process alive. Returns 0 in a runtime that does not list them. */
function countTimers(): number {
  return process.getActiveResourcesInfo?.().filter((kind) => kind === 'Timeout').length ?? 0;
}
