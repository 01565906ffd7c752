import { describe, expect, it } from 'vitest';
import { SimProcess, WALL_START } from '../../../testing/virtual/process.ts';
import { VirtualTime } from '../../../testing/virtual/time.ts';

function processOn(time: VirtualTime, rate = 1000): SimProcess {
  return new SimProcess(time, { ran: () => undefined }, { rate, start: 0 });
}

function advance(time: VirtualTime, ms: number): void {
  let isThere = false;
  time.after(ms, () => {
    isThere = true;
  });
  while (!isThere) time.take()?.();
}

describe('the clock of a simulated process', () => {
  it.each([900, 950, 1000, 1037, 1100])("drifts at its configured rate, %i/1000 of the simulation's speed", (rate) => {
    const time = new VirtualTime();
    const process = processOn(time, rate);
    advance(time, 10_000);
    expect(process.now()).toBeCloseTo(10 * rate, 1);
  });

  it.each([900, 999, 1000, 1001, 1100])(
    "fires no timer early when it runs at %i/1000 of the simulation's speed",
    (rate) => {
      const time = new VirtualTime();
      const process = processOn(time, rate);
      const late: number[] = [];
      for (let ms = 1; ms < 400; ms += 1) {
        process.setTimer(() => late.push(process.now() - ms), ms);
      }
      advance(time, 1000);
      expect(late).toHaveLength(399);
      expect(Math.min(...late)).toBeGreaterThanOrEqual(0);
      // A timer is late by no more than the resolution of the clock.
      expect(Math.max(...late)).toBeLessThan(0.01);
    },
  );

  it('keeps its monotonic time when the wall clock jumps', () => {
    const time = new VirtualTime();
    const process = processOn(time);
    const [now, wall] = [process.now(), process.wallTime()];
    process.jumpWallClock(-86_400_000);
    expect(process.now()).toBe(now);
    expect(process.wallTime()).toBe(wall - 86_400_000);
  });
});

describe('the synchronized wall clock of a simulated process', () => {
  it('keeps a fixed offset from the simulation time, despite clock drift and suspends', () => {
    const time = new VirtualTime();
    const clock = { rate: 1100, start: 5_000_000, wallAheadMs: 60_000 };
    const process = new SimProcess(time, { ran: () => undefined }, clock);
    advance(time, 10_000);
    expect(process.wallTime()).toBe(WALL_START + 70_000);
    process.sleep();
    advance(time, 5_000);
    process.resume();
    expect(process.wallTime()).toBe(WALL_START + 75_000);
    process.jumpWallClock(-1_000);
    expect(process.wallTime()).toBe(WALL_START + 74_000);
  });
});

describe('a simulated process', () => {
  it('defers callbacks while paused, and runs them in order on resume', () => {
    const time = new VirtualTime();
    const process = processOn(time);
    const ran: string[] = [];
    process.setTimer(() => ran.push(`timer at ${process.now()}`), 10);
    process.pause();
    time.after(20, () => process.run(() => ran.push('message')));
    advance(time, 50);
    expect(ran).toEqual([]);
    process.resume();
    advance(time, 1);
    expect(ran).toEqual(['timer at 50', 'message']);
  });

  it('advances only its wall clock during a system suspend', () => {
    const time = new VirtualTime();
    const process = processOn(time);
    advance(time, 100);
    const [now, wall] = [process.now(), process.wallTime()];
    process.sleep();
    expect(process.isAsleep).toBe(true);
    advance(time, 3000);
    expect([process.now(), process.wallTime()]).toEqual([now, wall + 3000]);
    process.resume();
    expect([process.isAsleep, process.now(), process.wallTime()]).toEqual([false, now, wall + 3000]);
    advance(time, 10);
    expect([process.now(), process.wallTime()]).toEqual([now + 10, wall + 3010]);
  });

  it('runs no callback after end(), even when resumed', () => {
    const time = new VirtualTime();
    const process = processOn(time);
    const ran: string[] = [];
    process.setTimer(() => ran.push('timer'), 10);
    process.pause();
    process.run(() => ran.push('held'));
    process.end();
    process.resume();
    process.defer(() => ran.push('deferred'));
    advance(time, 50);
    process.run(() => ran.push('late'));
    expect(ran).toEqual([]);
  });
});
