import { expect, it } from 'vitest';
import { LoadControl } from '../../../client/core/load-control.ts';

/** Plays samples of 200 responses, each of which leaves a backlog of writes. The capacity is 4 requests per millisecond. */
function play(...samples: { backlog: number; ms?: number }[]) {
  const load = new LoadControl();
  let now = 0;
  for (const { backlog, ms = 50 } of [...Array.from({ length: 20 }, () => ({ backlog: 4, ms: 50 })), ...samples]) {
    load.pending.write = backlog;
    load.requests = () => backlog;
    for (let count = 0; count < 200; count += 1) load.answered(backlog / 4);
    load.responded((now += ms));
  }
  return { load, now };
}

it('a growing backlog drops only calls of its own kind that would time out behind it, and only while it is recent', () => {
  const { load, now } = play(...[200, 400, 600, 800].map((backlog) => ({ backlog })));
  expect(load.drops(now, 150, 'write')).toBe(true);
  expect(load.drops(now, 150, 'read')).toBe(false);
  expect(load.drops(now, 500, 'write')).toBe(false);
  expect(load.drops(now + 2_000, 150, 'write')).toBe(false);
});

it.each([800, 2_400])('one stall that leaves %i requests is no overload, even after jitter', (backlog) => {
  const { load, now } = play({ backlog: 6 }, { backlog: 8 }, { backlog: 10 }, { backlog, ms: backlog / 4 });
  expect(load.drops(now, 150, 'write')).toBe(false);
});

it('a backlog that grows twice beyond the window is an overload, although the busy process reads few responses', () => {
  const { load, now } = play({ backlog: 1_200, ms: 300 }, { backlog: 3_000, ms: 600 });
  expect(load.drops(now, 500, 'write')).toBe(true);
});
