import { describe, expect, it } from 'vitest';
import { firstSeed, isExploring } from '../../harness/seed.js';
import { randomRuns } from './random-run.js';

/** For `npm run explore`: random-run.test.ts does the same with fewer seeds. */
describe.runIf(isExploring)('a cluster under random faults keeps its word, over many seeds', () => {
  // The more members, the longer a run takes.
  it.each([
    { members: 1, runs: 250 },
    { members: 3, runs: 200 },
    { members: 5, runs: 80 },
  ])('with $members members', async ({ members, runs }) => {
    const report = await randomRuns({ members, steps: 150, firstSeed: firstSeed(), lastSeed: firstSeed() + runs });
    expect(report.acknowledged).toBeGreaterThan(40 * runs);
  });
});
