/** The signals and reasons of a graceful stop. */
import { QuorateError } from '../../core/quorate-error.ts';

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
  #controller: AbortController | undefined;
  #createReason: (() => unknown) | undefined;

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#createReason !== undefined) this.#controller.abort(this.#createReason());
    }
    return this.#controller.signal;
  }

  abort(createReason: () => unknown): void {
    if (this.#createReason !== undefined) return;
    this.#createReason = createReason;
    this.#controller?.abort(createReason());
  }
}
