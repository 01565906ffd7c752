import { expect, it } from 'vitest';
import { correct } from '../fixture.ts';
import { drawPlan } from './plan.ts';
import { runPlan } from './run.ts';

it('the programs report two holders if an extension succeeds without the lock', async () => {
  const product = { ...correct, extendLock: () => Promise.resolve(true) };
  const { findings } = await runPlan(product, { ...drawPlan(1), members: 1, lostReplies: 0, faults: [] });
  expect(findings).toMatchObject([{ check: 'two-holders' }]);
});
