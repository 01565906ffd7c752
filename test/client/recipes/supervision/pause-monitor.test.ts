import { describe, expect, it, vi } from 'vitest';
import { PauseMonitor } from '../../../../client/recipes/supervision/pause-monitor.ts';
import { TestClock } from '../../../../server/index.ts';

describe('PauseMonitor', () => {
  it('shares one timer, and stops it when its callbacks have ended', async () => {
    const clock = new TestClock();
    const setTimer = vi.spyOn(clock, 'setTimer');
    const monitor = new PauseMonitor();
    monitor.onCallbackStarted(clock);
    monitor.onCallbackStarted(clock);
    monitor.onCallbackEnded();
    await clock.advance(900);
    expect(setTimer).toHaveBeenCalledTimes(4);

    monitor.onCallbackEnded();
    await clock.advance(5_000);
    expect(setTimer).toHaveBeenCalledTimes(4);
  });

  it('cancels its timer on close, and starts no other', () => {
    const clock = new TestClock();
    const cancel = vi.fn<() => void>();
    const setTimer = vi.spyOn(clock, 'setTimer').mockReturnValue({ cancel });
    const monitor = new PauseMonitor();
    monitor.onCallbackStarted(clock);
    monitor.close();
    monitor.onCallbackStarted(clock);
    expect(cancel).toHaveBeenCalledOnce();
    expect(setTimer).toHaveBeenCalledOnce();
  });
});
