import { stillHeld } from '../../core/lock-loss.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { LazyAbortController } from '../supervision/stopping.ts';

/** The signals of a consumer's batches, until one of them fails. The retry gets new signals. */
export class BatchSignals {
  readonly #ending = new AbortController();
  readonly #stopping = new LazyAbortController('observed');
  readonly signal: AbortSignal = this.#ending.signal;
  readonly stopSignal: AbortSignal = this.#stopping.signal;
  readonly #forgets: readonly (() => void)[];

  constructor(lost: AbortSignal, stopped: AbortSignal) {
    this.#forgets = [
      onAbort(lost, () => this.#ending.abort(lost.reason)),
      onAbort(stopped, () => this.#stopping.abort(() => stopped.reason)),
    ];
  }

  /** A use counts for the later batches too, because a listener or a derived signal can outlast its batch. */
  get hasUsedStop(): boolean {
    return this.#stopping.wasUsed;
  }

  abortAfterFailure(): void {
    for (const forget of this.#forgets) forget();
    const reason = stillHeld('the function or sink has failed');
    this.#ending.abort(reason);
    this.#stopping.abort(() => reason);
  }
}
