/** The system clock, plus the set of pending timers, so that tests can detect leaked timers. */
import { type Clock, systemClock, type Timer } from '../../client/lib/clock.ts';

export class CountingClock implements Clock {
  readonly pending = new Set<Timer>();
  readonly now = (): number => systemClock.now();
  readonly wallTime = (): number => systemClock.wallTime();
  readonly defer = (callback: () => void): void => systemClock.defer(callback);

  setTimer(callback: () => void, ms: number): Timer {
    const inner = systemClock.setTimer(() => {
      this.pending.delete(timer);
      callback();
    }, ms);
    const timer = {
      cancel: (): void => {
        this.pending.delete(timer);
        inner.cancel();
      },
    };
    this.pending.add(timer);
    return timer;
  }
}
