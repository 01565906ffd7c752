/**
 * How long work waits because the process is busy with something else: how much later than asked for a timer fires. A few
 * looks a second are a fair sample of it.
 */
import type { Clock, Timer } from '../lib/clock.js';
import { growingBounds } from './histogram.js';
import { Timings } from './timings.js';

const LOOK_MS = 50;

export class LoopDelays {
  readonly timings: Timings;
  readonly #clock: Clock;
  readonly #listeners: ((ms: number) => void)[] = [];
  #timer: Timer | undefined;
  #dueAt = Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.timings = new Timings(clock, growingBounds(0.001, 2, 14));
  }

  onDelay(listener: (ms: number) => void): void {
    this.#listeners.push(listener);
  }

  /** How late the next look is already: after a pause the process hears others first. */
  get lateMs(): number {
    return Math.max(0, this.#clock.now() - this.#dueAt);
  }

  start(): void {
    this.#dueAt = this.#clock.now() + LOOK_MS;
    this.#timer = this.#clock.setTimer(() => {
      const ms = this.lateMs;
      this.timings.add(ms);
      // Looks that fell into the delay waited for what was left of it. Without them, a process that stands still for a second in ten would
      // seem to keep one in two hundred waiting.
      for (let left = ms - LOOK_MS; left > 0; left -= LOOK_MS) this.timings.life.add(left / 1000);
      for (const listener of this.#listeners) listener(ms);
      this.start();
    }, LOOK_MS);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#dueAt = Infinity;
  }
}
