import { expect, it } from 'vitest';
import { recipes } from './outages/recipes.ts';
import { GATE_ROWS, runOutage } from './outages/scenario.ts';

it.each(GATE_ROWS)(
  'every recipe only pauses in $fault for $ms ms, with $order returning',
  { tags: 'expensive' },
  async (row) => {
    expect(await runOutage(row, recipes)).toEqual([]);
  },
);
