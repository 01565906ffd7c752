import { type Clock, systemTime } from '../../common/clock.ts';

export type { Clock, Timer } from '../../common/clock.ts';

/** Converts `then`, an earlier value of `now()`, to Unix time, using the current setting of the wall clock. */
export function wallTimeOf(then: number, clock: Pick<Clock, 'now' | 'wallTime'>): number {
  return clock.wallTime() - (clock.now() - then);
}

/** Resolves in a later iteration of the event loop, so that other requests run between the slices of long work. */
export function yieldToEventLoop(clock: Pick<Clock, 'defer'>): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

/** Resolves when `work` settles, or after `ms`. Never rejects. */
export function waitAtMost(clock: Pick<Clock, 'setTimer'>, ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(resolve, ms);
    const done = (): void => {
      timer.cancel();
      resolve();
    };
    work.then(done, done);
  });
}

/** Captured at load, so that fake timers that a test installs later do not freeze an embedded member. */
const { setImmediate } = globalThis;

export const systemClock: Clock = {
  ...systemTime,
  defer: (callback) => {
    setImmediate(callback);
  },
};
