import { describe, expect, it } from 'vitest';
import { firstSeed, runs } from '../../harness/seed.ts';
import { shuffled, streamOf } from '../../../testing/virtual/draws.ts';
import { cutPoints, powerCutRun, clusterScript } from './power-cut.ts';

/** The number of random cut points, in addition to the sample of power-cut.slow.test.ts. `npm run test:nightly` runs all points. */
const POINTS = runs({ always: 12, nightly: Infinity });

describe('a three-member cluster', () => {
  for (const scope of ['one', 'all'] as const) {
    const who = scope === 'one' ? 'one member' : 'all members';
    it(`keeps acknowledged writes after a power failure of ${who} at random crash points`, async () => {
      const options = { members: 3, script: clusterScript };
      const points = cutPoints(await powerCutRun(options), scope);
      console.info(`three members, ${who}: ${points.length} points`);
      expect(points.length).toBeGreaterThan(300);
      for (const point of shuffled(streamOf(firstSeed(), scope), points).slice(0, POINTS)) {
        const { problems } = await powerCutRun(options, point);
        expect(problems, JSON.stringify(point)).toEqual([]);
      }
    });
  }
});
