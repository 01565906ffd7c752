/** The simulator seeds of the gate. sim.long.test.ts has the full suite. */
import { expect, it } from 'vitest';
import { drawPlan } from './plan/draw-plan.js';
import { RECIPE_SEEDS } from './plan/draw-recipes.js';
import { failureText } from './runner/report-lines.js';
import { runMany, simulatorProgram } from './runner/run-many.js';
import type { SeedResult } from './runner/seed-result.js';

it('the simulated cluster passes seeds with many faults, with many clients, and with recipes', async () => {
  const seeds = [
    ...[13, 16, 24, 34, 37, 41, 809, 2_734].map((offset) => 2_000_000_000 + offset),
    ...[0, 5_000_000].map((offset) => RECIPE_SEEDS.from + offset),
  ];
  const results: SeedResult[] = [];
  const program = await simulatorProgram();
  await runMany({ plans: seeds.map(drawPlan), workers: 1, program, onResult: (result) => results.push(result) > 0 });
  const failed = results.filter(({ violation }) => violation !== undefined);
  expect(failed.map((result) => failureText(result, `npm run sim -- --trace --seed ${result.plan.seed}`))).toEqual([]);
  expect(results).toHaveLength(seeds.length);
});
