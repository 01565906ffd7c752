import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Clock, systemClock } from '../../../client/lib/clock.ts';

describe.each(['server', 'client'])('systemClock.setTimer of the %s', (side) => {
  let clock: Clock;

  // The clock captures the timer functions at load, so it must be loaded after the fake timers are installed.
  beforeEach(async () => {
    vi.useFakeTimers();
    vi.resetModules();
    ({ systemClock: clock } = await import(`../../../${side}/lib/clock.ts`));
  });
  afterEach(() => {
    vi.useRealTimers();
    vi.resetModules();
  });

  it.each([7, 2 ** 31 - 1, 2 ** 31, 2 ** 33 + 5])(
    'fires after exactly the requested delay, even beyond the 32-bit limit of setTimeout (%i ms)',
    (ms) => {
      let fired = 0;
      clock.setTimer(() => (fired += 1), ms);
      vi.advanceTimersByTime(ms - 1);
      expect(fired).toBe(0);
      vi.advanceTimersByTime(1);
      expect(fired).toBe(1);
    },
  );

  it('never fires a canceled long timer or one with an infinite delay', () => {
    let fired = 0;
    const timer = clock.setTimer(() => (fired += 1), 2 ** 33);
    clock.setTimer(() => (fired += 1), Infinity);
    vi.advanceTimersByTime(2 ** 32);
    timer.cancel();
    vi.advanceTimersByTime(2 ** 34);
    expect(fired).toBe(0);
  });
});

it.each([false, true])('a timer with unref: %s keeps the process alive only without that option', (unref) => {
  const before = process.getActiveResourcesInfo().length;
  const timer = systemClock.setTimer(() => undefined, 1_000, { unref });
  expect(process.getActiveResourcesInfo().length - before).toBe(unref ? 0 : 1);
  timer.cancel();
});
