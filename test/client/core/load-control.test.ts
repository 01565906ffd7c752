import { expect, it } from 'vitest';
import { LoadControl } from '../../../client/core/load-control.ts';

interface Sample {
  backlog: number;
  ms?: number;
  responseMs?: number;
  /** The time of the sample's first response. */
  firstMs?: number;
}

/** Plays samples of 200 responses, each of which leaves a backlog of writes. The capacity is 4 requests per millisecond. */
function play(...samples: Sample[]) {
  return resume({ load: new LoadControl(), now: 0 }, [...repeat(20, { backlog: 4 }), ...samples]);
}

function resume({ load, now }: { load: LoadControl; now: number }, samples: Sample[]) {
  for (const { backlog, ms = 50, responseMs = backlog / 4, firstMs = responseMs } of samples) {
    load.pending.write = backlog;
    load.requests = () => backlog;
    now += ms;
    for (let count = 0; count < 200; count += 1)
      load.answered({ startedAt: now - (count === 0 ? firstMs : responseMs), deadlineAt: Infinity }, now);
    load.responded(now);
  }
  return { load, now };
}

const repeat = (length: number, sample: Sample) => Array.from({ length }, () => sample);
const GROWTH: Sample[] = [200, 400, 600, 800].map((backlog) => ({ backlog }));

it('a growing backlog drops only calls of its own kind that would time out behind it, and only while it is recent', () => {
  const { load, now } = play(...GROWTH);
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

it('the slow responses after an election do not hide a backlog that then grows', () => {
  const { load, now } = play({ backlog: 2, ms: 1_500, responseMs: 1_400 }, { backlog: 100 }, ...GROWTH);
  expect(load.drops(now, 150, 'write')).toBe(true);
});

it('a second burst is no overload if it stays below the response time of the first', () => {
  const { load, now } = play({ backlog: 2, ms: 1_500, responseMs: 220 }, { backlog: 100 }, ...GROWTH);
  expect(load.drops(now, 150, 'write')).toBe(false);
});

it('a gap in the responses does not hide a backlog that keeps growing', () => {
  const { load, now } = play(...GROWTH.toSpliced(2, 0, { backlog: 500, ms: 150 }));
  expect(load.drops(now, 150, 'write')).toBe(true);
});

it.each([
  ['ends', 100, 100, false],
  ['ends', 100, 400, false],
  ['continues', 400, 400, true],
])('an overload whose load has fallen %s if responses take %i to %i ms', (_, firstMs, responseMs, drops) => {
  let state = play(...GROWTH);
  for (const sample of repeat(40, { backlog: 800, firstMs, responseMs })) {
    state.load.drops(state.now, 150, 'write');
    state = resume(state, [sample]);
  }
  expect(state.load.drops(state.now, 150, 'write')).toBe(drops);
});
