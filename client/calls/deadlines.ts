import { DeadlineWheel, type WheelEntry } from '../core/deadline-wheel.js';
import type { Clock, Timer } from '../lib/clock.js';

/** Enforces the deadlines of many calls with one timer. */
export class Deadlines<Entry extends WheelEntry> {
  readonly #clock: Clock;
  readonly #onExpired: (entry: Entry) => void;
  readonly #wheel = new DeadlineWheel<Entry>();
  #timer: Timer | undefined;
  #armedFor = Infinity;

  constructor(clock: Clock, onExpired: (entry: Entry) => void) {
    this.#clock = clock;
    this.#onExpired = onExpired;
  }

  add(entry: Entry): void {
    this.#wheel.add(entry);
    this.#arm();
  }

  remove(entry: Entry): void {
    this.#wheel.remove(entry);
  }

  /** Cancels the timer, so that it does not keep the process alive. Call it only when no entry is left. */
  stop(): void {
    this.#timer?.cancel();
    this.#armedFor = Infinity;
  }

  /** Ends all entries now, whatever their deadlines. */
  expireAll(): void {
    this.stop();
    for (const entry of this.#wheel.takeExpired(Infinity)) this.#onExpired(entry);
  }

  /** Sets the timer to the earliest deadline, unless it already fires by then. */
  #arm(): void {
    if (this.#wheel.nextAt >= this.#armedFor) return;
    this.#timer?.cancel();
    this.#armedFor = this.#wheel.nextAt;
    this.#timer = this.#clock.setTimer(() => this.#expire(), Math.max(0, this.#armedFor - this.#clock.now()));
  }

  #expire(): void {
    this.#armedFor = Infinity;
    for (const entry of this.#wheel.takeExpired(this.#clock.now())) this.#onExpired(entry);
    this.#arm();
  }
}
