import { expect, it } from 'vitest';
import { recipes } from './recipes.ts';
import { ROWS, runOutage } from './scenario.ts';

it.each(ROWS)('every recipe only pauses in $fault for $ms ms, with $order returning', async (row) => {
  expect(await runOutage(row, recipes)).toEqual([]);
});
