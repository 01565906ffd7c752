import { expect, it } from 'vitest';
import { ConnectionCounts, connectionsOfOneMax } from '../../../../server/rpc/listener/connection-counts.js';

it('ConnectionCounts limits the connections of each client address separately', () => {
  const counts = new ConnectionCounts();
  for (let count = 0; count < connectionsOfOneMax; count += 1) expect(counts.add('a')).toBe(true);
  expect([counts.add('a'), counts.add('b')]).toEqual([false, true]);
  counts.remove('a');
  expect([counts.add('a'), counts.add('a')]).toEqual([true, false]);
});
