/** Measures event loop delay as the lateness of a timer. A few samples per second are representative. */
import type { Clock, Timer } from '../lib/clock.ts';
import { exponentialBounds } from './histogram.ts';
import { Timings } from './timings.ts';

const SAMPLE_MS = 50;

export class LoopDelays {
  readonly timings: Timings;
  readonly #clock: Clock;
  readonly #listeners: ((ms: number) => void)[] = [];
  #timer: Timer | undefined;
  #dueAt = Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.timings = new Timings(clock, exponentialBounds(0.001, 2, 14));
  }

  onDelay(listener: (ms: number) => void): void {
    this.#listeners.push(listener);
  }

  /** How overdue the next sample is. After a stall, I/O callbacks can run before the timer has recorded the delay. */
  get lateMs(): number {
    return Math.max(0, this.#clock.now() - this.#dueAt);
  }

  start(): void {
    this.#dueAt = this.#clock.now() + SAMPLE_MS;
    this.#timer = this.#clock.setTimer(() => {
      const ms = this.lateMs;
      this.timings.add(ms);
      // Add the samples that the stall suppressed (coordinated omission). Otherwise a process that stalls for one
      // second in ten would show only one delayed sample in two hundred.
      for (let left = ms - SAMPLE_MS; left > 0; left -= SAMPLE_MS) this.timings.lifetime.add(left / 1000);
      for (const listener of this.#listeners) listener(ms);
      this.start();
    }, SAMPLE_MS);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#dueAt = Infinity;
  }
}
