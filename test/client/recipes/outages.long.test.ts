import { expect, it } from 'vitest';
import { recipes } from './outages/recipes.ts';
import { ROWS, runOutage } from './outages/scenario.ts';

it.each(ROWS)('every recipe only pauses in $fault for $ms ms, with $order returning', async (row) => {
  expect(await runOutage(row, recipes)).toEqual([]);
});
