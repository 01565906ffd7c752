import { DeadlineWheel, type WheelEntry } from '../core/deadline-wheel.ts';
import type { Clock } from '../lib/clock.ts';
import { PatientTimer } from './failover/patient-timer.ts';

/** Enforces the deadlines of many calls with one timer. */
export class Deadlines<Entry extends WheelEntry> {
  readonly #clock: Clock;
  readonly #onExpired: (entry: Entry) => void;
  readonly #wheel = new DeadlineWheel<Entry>();
  readonly #timer: PatientTimer;

  constructor(clock: Clock, onExpired: (entry: Entry) => void) {
    this.#clock = clock;
    this.#onExpired = onExpired;
    this.#timer = new PatientTimer(clock, () => this.#expire());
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
    this.#timer.stop();
  }

  /** Ends all entries now, whatever their deadlines. */
  expireAll(): void {
    this.stop();
    for (const entry of this.#wheel.takeExpired(Infinity)) this.#onExpired(entry);
  }

  /** Sets the timer to the earliest deadline, unless it already fires by then. A stall does not extend it. */
  #arm(): void {
    if (this.#wheel.nextAt < this.#timer.dueAt) this.#timer.set(this.#wheel.nextAt, 0);
  }

  #expire(): void {
    for (const entry of this.#wheel.takeExpired(this.#clock.now())) this.#onExpired(entry);
    this.#arm();
  }
}
