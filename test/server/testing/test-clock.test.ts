import { describe, expect, it } from 'vitest';
import { TestClock } from '../../../server/testing/test-clock.ts';

describe('TestClock', () => {
  it('advance fires the due timers in order', async () => {
    const clock = new TestClock(new Date('2030-01-01T00:00:00Z'));
    const ran: string[] = [];
    const note = (name: string) => () => void ran.push(`${name} at ${clock.now()}`);
    clock.setTimer(note('later'), 20);
    clock.setTimer(note('first'), 10);
    clock.setTimer(note('second'), 10);
    clock.setTimer(note('never'), 10).cancel();
    clock.setTimer(note('beyond'), 31);
    await clock.advance(30);
    expect(ran).toEqual(['first at 10', 'second at 10', 'later at 20']);
    expect(new Date(clock.wallTime()).toISOString()).toBe('2030-01-01T00:00:00.030Z');
  });

  it("finishes a timer's deferred work and promises before it advances further", async () => {
    const clock = new TestClock();
    const ran: string[] = [];
    clock.setTimer(() => {
      clock.defer(() => {
        void Promise.resolve().then(() => clock.defer(() => clock.setTimer(() => ran.push(`b at ${clock.now()}`), 5)));
      });
    }, 10);
    clock.setTimer(() => ran.push(`a at ${clock.now()}`), 14);
    await clock.advance(100);
    expect(ran).toEqual(['a at 14', 'b at 15']);
  });

  it('runs deferred work and zero-delay timers without advance', async () => {
    const clock = new TestClock();
    await new Promise<void>((resolve) => clock.defer(resolve));
    await new Promise<void>((resolve) => clock.setTimer(resolve, 0));
    expect(clock.now()).toBe(0);
  });

  it('serializes concurrent advance calls', async () => {
    const clock = new TestClock();
    await Promise.all([clock.advance(10), clock.advance(20)]);
    expect(clock.now()).toBe(30);
  });

  it('rejects advance if a timer throws, and stays usable', async () => {
    const clock = new TestClock();
    clock.setTimer(() => {
      throw new Error('a broken program');
    }, 10);
    await expect(clock.advance(20)).rejects.toThrow('a broken program');
    await clock.advance(20);
    expect(clock.now()).toBe(30);
  });

  it.each([-1, Number.NaN, Infinity])('rejects an invalid duration: advance(%s)', async (ms) => {
    await expect(new TestClock().advance(ms)).rejects.toThrow(`cannot advance by ${ms}`);
  });
});
