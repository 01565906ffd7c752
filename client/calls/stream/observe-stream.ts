/**
 * Follows the holders of a lock or election across member failovers. It keeps only the latest state, so a slow reader
 * skips intermediate states. States that are older than one already received are ignored.
 */
import type { QuorateError } from '../../core/quorate-error.js';
import { type Observed, observeMessage, readObserved } from '../../wire/observe-wire.js';
import type { History } from '../history.js';
import { MemberStream, type MemberStreamOptions } from './member-stream.js';

const METHOD = '/quorate.v1.Coordination/Observe';

export interface ObserveOptions extends MemberStreamOptions {
  readonly history: Pick<History, 'saw'>;
}

export class ObserveStream {
  readonly #history: ObserveOptions['history'];
  readonly #stream: MemberStream;
  /** The cluster's count of lock changes in the latest state received, to detect older states. -1 before the first. */
  #change = -1;
  #hasResponse = false;
  #latest: Observed | undefined;
  #wake: (() => void) | undefined;
  #error: QuorateError | undefined;

  constructor(name: Buffer, options: ObserveOptions) {
    this.#history = options.history;
    this.#stream = new MemberStream(METHOD, options, {
      onOpened: () => {
        this.#hasResponse = false;
        // The member responds at once, which shows that it is alive.
        this.#stream.send(observeMessage(name));
      },
      expectsReply: () => !this.#hasResponse,
      onMessage: (bytes) => this.#onMessage(bytes),
      onHistory: () => {
        this.#change = -1;
      },
      onOver: (error) => {
        this.#error = error;
        this.#wake?.();
      },
    });
    this.#stream.open();
  }

  /** Waits for the latest unread list of holders. Resolves with undefined after `end`; rejects on a permanent error. */
  async next(): Promise<Observed | undefined> {
    for (;;) {
      const latest = this.#latest;
      this.#latest = undefined;
      if (latest !== undefined) return latest;
      if (this.#error !== undefined) throw this.#error;
      if (this.#stream.isOver) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Stops observing. Idempotent. */
  end(): void {
    this.#stream.end();
    this.#wake?.();
  }

  #onMessage(bytes: Uint8Array): void {
    const observed = readObserved(bytes);
    this.#hasResponse = true;
    this.#stream.resetBackoff();
    if (observed.change <= this.#change) return;
    this.#change = observed.change;
    this.#history.saw(observed.revision);
    this.#latest = observed;
    this.#wake?.();
  }
}
