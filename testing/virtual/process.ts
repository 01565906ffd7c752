/**
 * A simulated process and its clocks. The monotonic clock runs at its own rate, and the wall clock can jump. While the
 * process is paused (as by SIGSTOP), due callbacks queue up in order. While its machine is suspended, the monotonic
 * clock stops too, and only the wall clock advances. After the process ends, none of its callbacks run.
 */
import type { Clock, Timer } from '../../server/lib/clock.ts';
import { UNITS_PER_MS, type VirtualTime } from './time.ts';

/** The correct wall-clock time at the start of every run. */
export const WALL_START = Date.UTC(2020, 0, 1);
/** Tolerance for rounding errors in timer deadlines. */
const EARLY_MS = 0.01;

export interface ProcessEvents {
  /** Called after a callback ran inside the process, before the microtasks that it queued. */
  ran(): void;
  /** Runs a callback of the process, if it needs an async context. */
  readonly enter?: ((callback: () => void) => void) | undefined;
}

export interface ProcessClock {
  /** Rate of the monotonic clock, in thousandths of true time: 900 to 1100. */
  readonly rate: number;
  /** The monotonic clock's reading at true time zero, in units of 1/1024 ms. */
  readonly start: number;
  /**
   * If set, the wall clock is synchronized (as by NTP) and is this far ahead of true time. If undefined, it restarts
   * with the process and runs at the rate of the monotonic clock.
   */
  readonly wallAheadMs?: number | undefined;
}

export class SimProcess implements Clock {
  readonly #time: VirtualTime;
  readonly #events: ProcessEvents;
  readonly #rate: number;
  #start: number;
  /** The frozen reading of the monotonic clock while the machine is suspended. */
  #asleepAt: number | undefined;
  readonly #isSynchronized: boolean;
  #wallOffsetMs: number;
  #isEnded = false;
  #held: (() => void)[] | undefined;
  /** When the process last resumed after a pause, in true ms. -Infinity if it was never paused. */
  resumedAtMs = -Infinity;

  constructor(time: VirtualTime, events: ProcessEvents, { rate, start, wallAheadMs }: ProcessClock) {
    this.#time = time;
    this.#events = events;
    this.#rate = rate;
    this.#start = start;
    this.#isSynchronized = wallAheadMs !== undefined;
    this.#wallOffsetMs = wallAheadMs ?? 0;
  }

  now(): number {
    return (this.#asleepAt ?? this.#localAt(this.#time.now)) / UNITS_PER_MS;
  }
  wallTime(): number {
    const units = this.#isSynchronized ? this.#time.now : this.#localAt(this.#time.now);
    return WALL_START + units / UNITS_PER_MS + this.#wallOffsetMs;
  }
  setTimer(callback: () => void, ms: number): Timer {
    const due = this.#localAt(this.#time.now) + Math.ceil(ms * UNITS_PER_MS);
    return this.#time.at(this.#trueAt(due), () => this.run(callback));
  }
  defer(callback: () => void): void {
    this.#time.soon(() => this.run(callback));
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }
  get isPaused(): boolean {
    return this.#held !== undefined;
  }
  get isRunning(): boolean {
    return !this.#isEnded && !this.isPaused;
  }

  /** Runs `callback` inside the process: now, after the current pause, or never if the process has ended. */
  run(callback: () => void): void {
    if (this.#isEnded) return;
    if (this.#held !== undefined) {
      this.#held.push(callback);
      return;
    }
    if (this.#events.enter === undefined) callback();
    else this.#events.enter(callback);
    this.#events.ran();
  }

  /** Converts a true time to this process's monotonic time, both in ms. */
  localMs(trueMs: number): number {
    return this.#localAt(Math.floor(trueMs * UNITS_PER_MS)) / UNITS_PER_MS;
  }

  jumpWallClock(ms: number): void {
    this.#wallOffsetMs += ms;
  }

  end(): void {
    this.#isEnded = true;
    this.#held = undefined;
  }

  pause(): void {
    if (!this.#isEnded) this.#held ??= [];
  }

  /**
   * Suspends the machine. Timers set earlier then fire too early by the monotonic clock, so callers must recheck it.
   */
  sleep(): void {
    if (this.#isEnded || this.isPaused) return;
    this.pause();
    this.#asleepAt = this.#localAt(this.#time.now);
  }

  get isAsleep(): boolean {
    return this.#asleepAt !== undefined;
  }

  resume(): void {
    this.#wake();
    const held = this.#held ?? [];
    this.#held = undefined;
    this.resumedAtMs = this.#time.nowMs;
    for (const callback of held) this.#time.soon(() => this.run(callback));
  }

  #wake(): void {
    if (this.#asleepAt === undefined) return;
    const slept = this.#localAt(this.#time.now) - this.#asleepAt;
    this.#asleepAt = undefined;
    this.#start -= slept;
    if (!this.#isSynchronized) this.#wallOffsetMs += slept / UNITS_PER_MS;
  }

  #localAt(units: number): number {
    return this.#start + Math.floor((units * this.#rate) / 1000);
  }
  /** Returns the first true time at which the monotonic clock reads at least `local`. */
  #trueAt(local: number): number {
    return Math.ceil(((local - this.#start) * 1000) / this.#rate);
  }
}

/**
 * Returns the clock of a client process. A timer that came due during a pause can still be canceled by an earlier
 * callback. A timer that fires early after a suspend is set again for the remaining time.
 */
export function clockOf(process: SimProcess): Clock {
  return {
    now: () => process.now(),
    wallTime: () => process.wallTime(),
    defer: (callback) => process.defer(callback),
    setTimer(callback, ms) {
      const dueMs = process.now() + ms;
      let isCanceled = false;
      const arm = (afterMs: number): Timer =>
        process.setTimer(() => {
          if (isCanceled) return;
          const leftMs = dueMs - process.now();
          if (leftMs > EARLY_MS) timer = arm(leftMs);
          else callback();
        }, afterMs);
      let timer = arm(ms);
      return {
        cancel() {
          isCanceled = true;
          timer.cancel();
        },
      };
    },
  };
}
