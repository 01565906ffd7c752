/** Runs partition workers of the previous release beside current ones, on virtual time. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { connect } from '../../../client/index.ts';
import { startFleet } from '../../client/recipes/sets/fleet.ts';
import { needsHistory, releasedSdk } from './old-release.ts';

describe.runIf(needsHistory())('partition workers of the current SDK and of the previous release', () => {
  let open: typeof connect;
  beforeAll(async () => {
    open = (await releasedSdk()).connect;
  }, 600_000);

  it.each([4, 5, 6, 7])('share %i partitions evenly, although a failure is stored', async (count) => {
    const fleet = await startFleet(count, { isPartitions: true, workerCount: 2 });
    const { workers, world, working, join, startsIn, shares, keysOf } = fleet;
    const [key] = keysOf('a');
    world.faultOf = (one, worker) => one === key && worker === 'a' && 'hang';
    await startsIn(22_000);
    world.faultOf = () => false;
    await startsIn(1_000, () => join('old', { open }));
    await startsIn(90_000, workers.b.stop);
    for (const name of ['old2', 'new', undefined]) {
      expect([working.size, Math.max(...shares()) - Math.min(...shares()) <= 1]).toEqual([count, true]);
      expect(await startsIn(30_000)).toEqual([]);
      if (name !== undefined) await startsIn(2_000, () => join(name, name === 'new' ? {} : { open }));
    }
  });

  describe('with errors', () => {
    async function startMixed() {
      const fleet = await startFleet(9, { isPartitions: true, workerCount: 2 });
      await fleet.startsIn(2_000, () => fleet.join('old', { open }));
      return fleet;
    }

    it('move the partitions of a broken current worker, and return them after its repair', async () => {
      const { world, working, startsIn, keysOf, shares } = await startMixed();
      world.faultOf = (_, worker) => worker === 'a' && 'throw';
      await startsIn(20_000);
      expect([working.size, keysOf('a')]).toEqual([9, []]);
      expect((await startsIn(600_000)).length).toBeLessThanOrEqual(15);
      world.faultOf = () => false;
      await startsIn(600_000);
      expect([shares(), world.overlaps]).toEqual([[3, 3, 3], 0]);
    });

    it('stop moving a partition that fails on every worker, and restart no other', async () => {
      const { world, working, startsIn, keysOf } = await startMixed();
      const [broken] = keysOf('a');
      world.faultOf = (key) => key === broken && 'throw';
      const first = await startsIn(120_000);
      const later = await startsIn(120_000);
      expect(new Set([...first, ...later].map(({ key }) => key))).toEqual(new Set([broken]));
      expect(new Set(later.map(({ worker }) => worker)).size).toBe(1);
      world.faultOf = () => false;
      await startsIn(35_000);
      expect([working.size, world.overlaps]).toEqual([9, 0]);
    });

    it('run all partitions again after an outage of their database, and return to even shares', async () => {
      const { world, working, startsIn, shares } = await startMixed();
      world.faultOf = () => 'throw';
      await startsIn(120_000);
      world.faultOf = () => false;
      await startsIn(45_000);
      expect(working.size).toBe(9);
      await startsIn(600_000);
      expect([shares(), await startsIn(120_000), world.overlaps]).toEqual([[3, 3, 3], [], 0]);
    });
  });

  describe.each(['hang', 'block'] as const)('with the fault %s', (fault) => {
    it.each(['a', 'old'])('move the partitions of the broken worker %s', async (broken) => {
      const { world, working, join, startsIn, keysOf } = await startFleet(9, { isPartitions: true, workerCount: 2 });
      await startsIn(2_000, () => join('old', { open }));
      world.faultOf = (_, worker) => worker === broken && fault;
      await startsIn(40_000);
      expect([working.size, keysOf(broken), world.overlaps]).toEqual([9, [], 0]);
    });

    it('restart no healthy partition beside a broken one', async () => {
      const { world, working, join, startsIn } = await startFleet(9, { isPartitions: true, workerCount: 2 });
      await join('old', { open });
      world.faultOf = (key) => key === 't2' && fault;
      await startsIn(90_000);
      const starts = await startsIn(300_000);
      expect([starts.filter(({ key }) => key !== 't2'), working.size]).toEqual([[], 8]);
    });
  });
});
