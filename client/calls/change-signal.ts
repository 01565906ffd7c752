/** Wakes a single waiting loop on a change. A counter ensures that a change just before the wait is not missed. */
import type { Clock } from '../lib/clock.ts';
import { onAbort } from '../lib/on-abort.ts';

export class ChangeSignal {
  readonly #clock: Clock;
  #count = 0;
  #wake: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of `notify` calls so far. */
  get count(): number {
    return this.#count;
  }

  notify(): void {
    this.#count += 1;
    this.#wake?.();
  }

  /** Resolves once there have been more than `count` changes, `ms` have passed, or the signal aborts. */
  after(count: number, ms: number, signal: AbortSignal): Promise<void> {
    if (this.#count > count || signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#wake = undefined;
        timer?.cancel();
        forget();
        resolve();
      };
      const timer = ms === Infinity ? undefined : this.#clock.setTimer(wake, ms);
      const forget = onAbort(signal, wake);
      this.#wake = wake;
    });
  }
}
