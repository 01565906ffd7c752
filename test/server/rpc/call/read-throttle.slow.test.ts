import { expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { ReadThrottle } from '../../../../server/rpc/call/read-throttle.ts';

const MANY = 1_000;

/** Returns how long the throttle pauses a connection, in ms. Each poll takes 1 ms. */
async function waited(open: (ms: number) => number, backlog: (ms: number) => number, isIdle = false): Promise<number> {
  let ms = 0;
  const setTimer: Clock['setTimer'] = (callback) => {
    ms += 1;
    return systemClock.setTimer(callback, 0);
  };
  const idleMs = (): number => (isIdle ? ms : 0);
  await new ReadThrottle({ now: () => ms, setTimer }, () => backlog(ms), idleMs).caughtUp(() => open(ms));
  return ms;
}

const many = (): number => MANY;
const fewAfter = (end: number) => (ms: number) => (ms < end ? MANY : 64);

it('while Raft is overloaded, reading from a connection pauses until its open calls drop to 64', async () => {
  expect(await waited(fewAfter(40), many)).toBe(40);
  expect(await waited(fewAfter(0), many)).toBe(0);
});

it('ReadThrottle resumes reading a connection with many open calls once few Raft proposals are pending', async () => {
  expect(await waited(many, fewAfter(5))).toBe(5);
});

it('ReadThrottle resumes reading a throttled connection after 10 ms if the event loop is idle', async () => {
  expect(await waited(many, many, true)).toBe(10);
});

it('ReadThrottle resumes reading a throttled connection within 250 ms even if the event loop stays busy', async () => {
  expect(await waited(many, many)).toBe(250);
});

it('a throttled connection is read again before the 250 ms timeout once the real event loop has idled 10 ms', async () => {
  let polls = 0;
  // Each poll leaves the event loop idle for up to 5 ms and advances the clock by 1 ms, so the timeout takes 250 polls.
  const setTimer: Clock['setTimer'] = (callback) => {
    polls += 1;
    return systemClock.setTimer(callback, 5);
  };
  const idleBefore = performance.eventLoopUtilization().idle;
  await new ReadThrottle({ now: () => polls, setTimer }, many).caughtUp(many);
  expect(performance.eventLoopUtilization().idle - idleBefore).toBeGreaterThanOrEqual(10);
  expect(polls).toBeLessThan(250);
});
