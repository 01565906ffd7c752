import { type Clock, systemTime } from '#common/clock.js';

export type { Clock, Timer } from '#common/clock.js';

/** Converts `then`, an earlier value of `now()`, to Unix time, using the current setting of the wall clock. */
export function wallTimeOf(then: number, clock: Pick<Clock, 'now' | 'wallTime'>): number {
  return clock.wallTime() - (clock.now() - then);
}

/** Captured at load, so that fake timers that a test installs later do not freeze an embedded member. */
const { setImmediate } = globalThis;

export const systemClock: Clock = {
  ...systemTime,
  defer: (callback) => {
    setImmediate(callback);
  },
};
