import type { Clock, Timer } from '../lib/clock.ts';

/** A background task that calls `check` repeatedly. Each interval starts when the previous check has finished. */
export abstract class PeriodicTask {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #intervalMs: () => number;
  #timer: Timer | undefined;

  constructor(clock: Pick<Clock, 'setTimer'>, intervalMs: () => number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  protected abstract check(): Promise<unknown> | void;

  protected get isRunning(): boolean {
    return this.#timer !== undefined;
  }

  start(): void {
    const repeat = (): void => {
      if (this.isRunning) this.start();
    };
    this.#timer = this.#clock.setTimer(() => {
      const work = this.check();
      if (work === undefined) repeat();
      else void work.then(repeat);
    }, this.#intervalMs());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
