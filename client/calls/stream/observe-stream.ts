/**
 * Follows the holders of a lock or election across member failovers. It keeps only the latest state, so a slow reader
 * skips intermediate states. States that are older than one already received are ignored, unless a linearizable read
 * shows that the cluster was rolled back.
 */
import type { QuorateError } from '../../core/quorate-error.ts';
import { type Observed, observeMessage, readObserved } from '../../wire/observe-wire.ts';
import type { History } from '../history.ts';
import { MemberStream, type MemberStreamOptions } from './member-stream.ts';

const METHOD = '/quorate.v1.Coordination/Observe';

export interface ObserveOptions extends MemberStreamOptions {
  readonly history: Pick<History, 'saw'>;
}

export class ObserveStream {
  readonly #history: ObserveOptions['history'];
  readonly #stream: MemberStream;
  readonly #readCurrent: () => Promise<Observed>;
  #isVerifying = false;
  /** The cluster's count of lock changes in the latest state received, to detect older states. -1 before the first. */
  #change = -1;
  #hasResponse = false;
  #latest: Observed | undefined;
  #wake: (() => void) | undefined;
  #error: QuorateError | undefined;

  /** `readCurrent` reads the state linearizably. */
  constructor(name: Buffer, options: ObserveOptions, readCurrent: () => Promise<Observed>) {
    this.#readCurrent = readCurrent;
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
    if (observed.change < this.#change && !this.#isVerifying) void this.#verify();
    this.#accept(observed);
  }

  /** Distinguishes a lagging member from a rollback. After a failed read, the next older state starts another one. */
  async #verify(): Promise<void> {
    const seen = this.#change;
    this.#isVerifying = true;
    const current = await this.#readCurrent().catch(() => undefined);
    this.#isVerifying = false;
    if (current === undefined || this.#change !== seen || this.#stream.isOver) return;
    this.#change = -1;
    this.#accept(current);
    // States that followed the read may have been ignored.
    if (current.change < seen) this.#stream.open();
  }

  #accept(observed: Observed): void {
    if (observed.change <= this.#change) return;
    this.#change = observed.change;
    this.#history.saw(observed.revision);
    this.#latest = observed;
    this.#wake?.();
  }
}
