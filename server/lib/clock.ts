/**
 * A member's source of time and timers. Raft counts ticks instead, and the state machine takes its time from the log.
 */
export interface Clock {
  /** Returns monotonic milliseconds since an arbitrary origin. Changes of the wall clock do not affect it. */
  now(): number;
  /** Returns Unix time in milliseconds, for logs and clients. Consensus and lease expiry must not depend on it. */
  wallTime(): number;
  /** Runs `callback` once, no sooner than `ms` from now. */
  setTimer(callback: () => void, ms: number): Timer;
  /** Runs `callback` after the work that is already queued, like setImmediate. The node uses it to batch work. */
  defer(callback: () => void): void;
}

/** Converts `then`, an earlier value of `now()`, to Unix time, using the current setting of the wall clock. */
export function wallTimeOf(then: number, clock: Pick<Clock, 'now' | 'wallTime'>): number {
  return clock.wallTime() - (clock.now() - then);
}

export interface Timer {
  /** Cancels the timer. Safe to call at any time, also after it has fired. */
  cancel(): void;
}

/** The longest delay that setTimeout supports. A longer delay would fire immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Captured at load, so that fake timers that a test installs later do not freeze an embedded member. */
const { setTimeout, clearTimeout, setImmediate } = globalThis;
const now = performance.now.bind(performance);
const wallTime = Date.now.bind(Date);

export const systemClock: Clock = {
  now,
  wallTime,
  setTimer(callback, ms) {
    let handle: NodeJS.Timeout;
    const wait = (left: number): void => {
      if (left <= TIMER_MS_MAX) handle = setTimeout(callback, left);
      else handle = setTimeout(() => wait(left - TIMER_MS_MAX), TIMER_MS_MAX);
    };
    wait(ms);
    return { cancel: () => clearTimeout(handle) };
  },
  defer: (callback) => {
    setImmediate(callback);
  },
};
