import { expect, it } from 'vitest';
import { recipes } from './recipes.js';
import { rowsOf, runOutage } from './scenario.js';

it.each([...rowsOf(5_000), ...rowsOf(30_000)])(
  'every recipe only pauses in $fault for $ms ms, with $order returning',
  async (row) => {
    expect(await runOutage(row, recipes)).toEqual([]);
  },
);
