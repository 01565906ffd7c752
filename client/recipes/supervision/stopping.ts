/** The signals and reasons of a graceful stop. */
import { QuorateError } from '../../core/quorate-error.ts';
import { observeUse, unobserved, wasUsed } from '../../lib/signal-use.ts';

/** Returns the reason for a `stopSignal`. Its outcome is `unknown`, because it interrupts a running callback. */
export function stopReason(detail: string): QuorateError {
  return new QuorateError('CLOSED', { detail, outcome: 'unknown' });
}

/** Returns whether `error` is how an API such as `fetch`, a timer or the client reports that `signal` aborted. */
export function isAbortError(error: unknown, { aborted, reason }: AbortSignal): boolean {
  return aborted && (error === reason || (error instanceof Error && error.cause === reason));
}

/** An AbortController that creates its signal on first use, because that is slow and most callbacks never use it. */
export class LazyAbortController {
  readonly #isObserved: boolean;
  #controller: AbortController | undefined;
  #createReason: (() => unknown) | undefined;
  /** True from the abort until the microtasks that were queued before it have run. */
  #isAbortNew = false;

  /** With `observed`, the controller records whether the application uses the signal. A `stopSignal` needs that. */
  constructor(kind?: 'observed') {
    this.#isObserved = kind === 'observed';
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#isObserved) observeUse(this.#controller.signal);
      this.#abortSignal();
    }
    return this.#controller.signal;
  }

  /**
   * False while no promise can have reacted to the abort. A callback that ends then has finished before the stop, as when its
   * last statement resolves a promise whose handler closes the client.
   */
  get wasUsed(): boolean {
    return !this.#isAbortNew && wasUsed(this.#controller?.signal);
  }

  abort(createReason: () => unknown): void {
    if (this.#createReason !== undefined) return;
    this.#createReason = createReason;
    this.#abortSignal();
  }

  #abortSignal(): void {
    const controller = this.#controller;
    const createReason = this.#createReason;
    if (controller === undefined || createReason === undefined) return;
    if (this.wasUsed) {
      this.#isAbortNew = true;
      void Promise.resolve().then(() => (this.#isAbortNew = false));
    }
    unobserved(controller.signal, () => controller.abort(createReason()));
  }
}
