/** The source of time and timers of a client or a member. Tests can supply their own to run on virtual time. */
export interface Clock {
  /** Returns monotonic time in milliseconds from an arbitrary origin. */
  now(): number;
  /** Returns wall-clock time in milliseconds since the Unix epoch. It can jump, so consensus never uses it. */
  wallTime(): number;
  /** Calls `callback` once, after at least `ms` milliseconds. With `unref`, the timer does not keep the process alive. */
  setTimer(callback: () => void, ms: number, options?: { readonly unref?: boolean }): Timer;
  /** Calls `callback` after the work that is already queued. Requests made until then share one batch. */
  defer(callback: () => void): void;
}

/** A timer that {@link Clock.setTimer} has started. */
export interface Timer {
  /** Cancels the timer. Does nothing if it has already fired or been canceled. */
  cancel(): void;
}

/** The longest delay that `setTimeout` supports. With a longer delay, it fires at once. */
export const TIMER_MS_MAX: number = 2 ** 31 - 1;

/** Captured at import, so that fake timers that an application's tests install later freeze no client or member. */
const { setTimeout, clearTimeout } = globalThis;
const now = performance.now.bind(performance);
const wallTime = Date.now.bind(Date);

/** Real time and timers. The client and the server each add the `defer` that suits their batching. */
export const systemTime: Omit<Clock, 'defer'> = {
  now,
  wallTime,
  setTimer(callback, ms, options) {
    let handle: NodeJS.Timeout;
    const wait = (left: number): void => {
      if (left <= TIMER_MS_MAX) handle = setTimeout(callback, Math.ceil(left));
      else handle = setTimeout(() => wait(left - TIMER_MS_MAX), TIMER_MS_MAX);
      // The timers of a DOM emulation are numbers.
      if (options?.unref === true) handle.unref?.();
    };
    wait(ms);
    return { cancel: () => clearTimeout(handle) };
  },
};
