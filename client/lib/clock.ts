/** The client's source of time and timers. Tests can supply their own to run on virtual time. */
export interface Clock {
  /** Returns monotonic time in milliseconds from an arbitrary origin. */
  now(): number;
  /** Returns wall-clock time in milliseconds since the Unix epoch. Leases use it to detect a suspended machine. */
  wallTime(): number;
  /** Calls `callback` once, after at least `ms` milliseconds. */
  setTimer(callback: () => void, ms: number): Timer;
  /** Calls `callback` after all pending promise callbacks have run. Requests made until then share one batch. */
  defer(callback: () => void): void;
}

/** A timer that {@link Clock.setTimer} has started. */
export interface Timer {
  /** Cancels the timer. Does nothing if it has already fired or been canceled. */
  cancel(): void;
}

/** The longest delay that `setTimeout` supports. With a longer delay, it fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Captured at import, so that fake timers that an application's tests install later cannot make the client hang. */
const { setTimeout, clearTimeout, queueMicrotask } = globalThis;
const nextTick = process.nextTick.bind(process);
const now = performance.now.bind(performance);
const wallTime = Date.now.bind(Date);

export const systemClock: Clock = {
  now,
  wallTime,
  setTimer(callback, ms) {
    let handle: NodeJS.Timeout;
    const wait = (left: number): void => {
      if (left <= TIMER_MS_MAX) handle = setTimeout(callback, Math.ceil(left));
      else handle = setTimeout(() => wait(left - TIMER_MS_MAX), TIMER_MS_MAX);
    };
    wait(ms);
    return { cancel: () => clearTimeout(handle) };
  },
  // A nextTick callback queued from a microtask runs after the microtask queue is empty, so every `await` chain of this
  // tick has made its requests by then.
  defer(callback) {
    queueMicrotask(() => nextTick(callback));
  },
};
