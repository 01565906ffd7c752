import { describe, expect, it } from 'vitest';
import { Histogram, exponentialBounds } from '../../../server/stats/histogram.ts';
import { LoopDelays } from '../../../server/stats/loop-delays.ts';
import { Timings } from '../../../server/stats/timings.ts';
import { VirtualClock } from '../node/virtual-clock.ts';

describe('Histogram', () => {
  it('counts a value in the first bucket that covers it', () => {
    const histogram = new Histogram([1, 2, 4]);
    for (const value of [0, 1, 1.5, 4, 5]) histogram.add(value);
    expect(histogram.counts).toEqual([2, 1, 1, 1]);
    expect([histogram.count, histogram.sum]).toEqual([5, 11.5]);
  });

  it('returns the number of values above a bound', () => {
    const histogram = new Histogram([1, 2, 4]);
    for (const value of [1, 2, 3, 9]) histogram.add(value);
    expect(histogram.above(2)).toBe(2);
  });

  it('has exponential bounds without floating-point noise', () => {
    expect(exponentialBounds(0.0001, 2, 6)).toEqual([0.0001, 0.0002, 0.0004, 0.0008, 0.0016, 0.0032]);
  });
});

describe('Timings (latency statistics)', () => {
  it('reports p50, p99 and the maximum of the last minute', () => {
    const clock = new VirtualClock();
    const timings = new Timings(clock, [1]);
    expect(timings.lastMinute()).toEqual({ count: 0, p50Ms: 0, p99Ms: 0, maxMs: 0 });
    for (let ms = 1; ms <= 100; ms += 1) timings.add(ms);
    timings.add(900_000);
    const { count, p50Ms, p99Ms, maxMs } = timings.lastMinute();
    expect([count, maxMs]).toEqual([101, 900_000]);
    expect(p50Ms / 51).toBeGreaterThanOrEqual(0.999);
    expect(p50Ms / 51).toBeLessThan(1.101);
    expect(p99Ms / 100).toBeGreaterThanOrEqual(0.999);
    expect(p99Ms / 100).toBeLessThan(1.101);
  });

  it('drops samples older than a minute, but keeps them in the lifetime histogram', async () => {
    const clock = new VirtualClock();
    const timings = new Timings(clock, [1]);
    timings.add(8_000);
    await clock.advance(54_000);
    timings.add(2);
    expect(timings.lastMinute()).toMatchObject({ count: 2, maxMs: 8_000 });
    await clock.advance(7_000);
    expect(timings.lastMinute()).toMatchObject({ count: 1, maxMs: 2 });
    await clock.advance(3_600_000);
    expect(timings.lastMinute()).toMatchObject({ count: 0, maxMs: 0 });
    expect(timings.lifetime.counts).toEqual([1, 1]);
  });
});

describe('LoopDelays', () => {
  it('measures event loop delay until it is stopped', () => {
    let now = 0;
    let timer: (() => void) | undefined;
    const delays = new LoopDelays({
      now: () => now,
      wallTime: () => 0,
      defer: () => undefined,
      setTimer: (callback) => {
        timer = callback;
        return { cancel: () => (timer = undefined) };
      },
    });
    delays.start();
    now = 50;
    timer?.();
    now = 50 + 50 + 300;
    timer?.();
    expect(delays.timings.lastMinute()).toMatchObject({ count: 2, maxMs: 300 });
    // The event loop was stalled for 300 of the 400 ms.
    const { lifetime: life } = delays.timings;
    expect([life.count, life.above(0.032)]).toEqual([7, 6]);
    delays.stop();
    expect(timer).toBeUndefined();
  });
});
