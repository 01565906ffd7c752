/**
 * A virtual clock for deterministic tests. Deferred work and due timers run in a fixed order, and pending promises
 * settle between them. A simulated process on this clock can be paused, as by SIGSTOP, or killed.
 */
import type { Clock, Timer } from '../../../server/lib/clock.ts';
import { TimerQueue } from '../../../server/testing/timer-queue.ts';

export class VirtualClock implements Clock {
  #now = 0;
  readonly #deferred: (() => void)[] = [];
  readonly #timers = new TimerQueue();

  now(): number {
    return this.#now;
  }
  wallTime(): number {
    return this.#now;
  }

  get pendingTimers(): number {
    return this.#timers.size;
  }

  setTimer(callback: () => void, ms: number): Timer {
    return this.#timers.add(callback, this.#now + ms);
  }

  defer(callback: () => void): void {
    this.#deferred.push(callback);
  }

  process(): ClockProcess {
    return new ClockProcess(this);
  }

  /** Runs deferred work and pending promises until none is left. Fires no timers. */
  async settle(): Promise<void> {
    for (;;) {
      await microtasks();
      const callback = this.#deferred.shift();
      if (callback === undefined) return;
      callback();
    }
  }

  /** Jumps ahead by `ms` without firing timers, as after a suspend. The timers that became due fire late. */
  skip(ms: number): void {
    this.#now += ms;
  }

  /** Advances by `ms`, and fires each timer at its due time. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    await this.settle();
    for (let next = this.#timers.takeDue(end); next !== undefined; next = this.#timers.takeDue(end)) {
      this.#now = Math.max(this.#now, next.at);
      next.callback();
      await this.settle();
    }
    this.#now = end;
  }
}

/**
 * One simulated process's view of the clock. Its callbacks are held while it is paused, and dropped once it has ended.
 */
export class ClockProcess implements Clock {
  readonly #clock: VirtualClock;
  #isEnded = false;
  /** The callbacks held during a pause, in order. Undefined while the process runs. */
  #held: (() => void)[] | undefined;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  now(): number {
    return this.#clock.now();
  }
  wallTime(): number {
    return this.#clock.wallTime();
  }
  setTimer(callback: () => void, ms: number): Timer {
    return this.#clock.setTimer(() => this.run(callback), ms);
  }
  defer(callback: () => void): void {
    this.#clock.defer(() => this.run(callback));
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** Runs a callback inside the process. Every external event must go through this method. */
  run(callback: () => void): void {
    if (this.#isEnded) return;
    if (this.#held === undefined) callback();
    else this.#held.push(callback);
  }

  end(): void {
    this.#isEnded = true;
  }

  pause(): void {
    this.#held ??= [];
  }

  resume(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const callback of held) this.#clock.defer(() => this.run(callback));
  }
}

/** Resolves after all pending microtasks have run. */
export function microtasks(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}
