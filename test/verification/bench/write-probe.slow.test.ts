import { expect, it, onTestFinished, vi } from 'vitest';
import { WriteProbe } from './write-probe.ts';

it.each([
  ['hang', () => new Promise<void>(() => undefined)],
  ['fail', () => Promise.reject(new Error('no leader'))],
])(
  'the benchmark measures how long writes %s after a fault, even if the outage starts with a delay',
  async (_, duringOutage) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    let isDown = false;
    const probe = new WriteProbe([{ write: () => (isDown ? duringOutage() : Promise.resolve()), close() {} }]);
    const faultAt = performance.now();
    await vi.advanceTimersByTimeAsync(50);
    isDown = true;
    await vi.advanceTimersByTimeAsync(700);
    expect(probe.isServedSince(faultAt)).toBe(false);
    isDown = false;
    await vi.advanceTimersByTimeAsync(200);
    await probe.stop();
    expect(probe.isServedSince(faultAt)).toBe(true);
    expect(probe.longestGapSince(faultAt)).toBe(710);
  },
);
