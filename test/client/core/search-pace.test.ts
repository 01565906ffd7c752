import { expect, it } from 'vitest';
import { SearchPace } from '../../../client/core/search-pace.js';

it.each([
  [250, 0, 0],
  [1_250, 1_000, 1_999],
  [60_000, 4_000, 7_996],
])('SearchPace spreads the first dial at a heartbeat interval of %i ms from %i to %i ms', (intervalMs, ...range) => {
  const extremes = [() => 0, (bound: number) => bound - 1];
  const paces = extremes.map((below) => Object.assign(new SearchPace({ below }), { intervalMs }));
  expect(paces.map(({ spreadMs }) => Math.round(spreadMs))).toEqual(range);
});
