/** A work set blames the item or the worker, whichever is broken. `blame.long.test.ts` has further faults and fleets. */
import { describe, expect, it } from 'vitest';
import { isNightly } from '../../../../harness/seed.ts';
import { countCommands } from '../../../fixture-internals.ts';
import { startFleet } from '../fleet.ts';
import { checkBrokenItem, checkBrokenWorkers, checkDatabaseOutage, checkDeploy, MINUTE } from './table.ts';

const SEEDS = isNightly ? [1, 2, 3, 4, 5] : [1];

describe.each(SEEDS)('300 items on three workers, with seed %i', { tags: 'expensive' }, (seed) => {
  it('have even shares, and only those that must move restart', async () => {
    const { cluster, workers, world, join, add, startsIn, shares, keysOf } = await startFleet(300, {}, seed);
    expect(shares()).toEqual([100, 100, 100]);
    expect([(await startsIn(1_000, () => add(31))).length, shares()]).toEqual([31, [110, 110, 111]]);
    expect([(await startsIn(1_000, () => join('d'))).length, shares()]).toEqual([82, [82, 83, 83, 83]]);
    const lost = keysOf('a').sort();
    const restarted = await startsIn(12_000, workers.a.kill);
    expect([restarted.map(({ key }) => key).sort(), shares()]).toEqual([lost, [110, 110, 111]]);
    expect([await countCommands(cluster, 2 * MINUTE), world.overlaps]).toEqual([0, 0]);
  });

  const shape = { count: 300, seed };

  it('keep running beside one that blocks', () => checkBrokenItem(shape, 'block'));
  it('leave a worker on which all throw, and return after its repair', { tags: 'expensive' }, () =>
    checkBrokenWorkers(shape, 'throw'),
  );
  it('work again after an outage of their database', { tags: 'expensive' }, () =>
    checkDatabaseOutage(shape, 'throw', 40_000),
  );
  it('restart once in a rolling deploy beside one that blocks', () => checkDeploy(shape, 'block', false));
});

describe('items that have run for long, with a progressTimeout of a minute,', { tags: 'expensive' }, () => {
  const shape = { count: 32, ageMs: 11 * MINUTE, progressTimeout: MINUTE };

  it('leave a worker on which all block, and return after its repair', () => checkBrokenWorkers(shape, 'block'));
});

describe('partitions', () => {
  it(
    'wait for a replacement in a rolling deploy, although the previous one has got a smaller share',
    { tags: 'expensive' },
    () => checkDeploy({ count: 302, isPartitions: true }, 'hang', false),
  );
  it('stay with healthy workers beside one on which all block', { tags: 'expensive' }, () =>
    checkBrokenWorkers({ count: 12, isPartitions: true }, 'block'),
  );

  const throwing = { count: 12, isPartitions: true };
  it('keep running beside one that throws, which tries other workers', { tags: 'expensive' }, () =>
    checkBrokenItem(throwing, 'throw'),
  );
  it('leave a worker on which all throw, and return after its repair', { tags: 'expensive' }, () =>
    checkBrokenWorkers(throwing, 'throw'),
  );
  it('work again after an outage of their database', () => checkDatabaseOutage(throwing, 'throw', 40_000));

  /** The first partition of the worker `a` hangs there, and works elsewhere. */
  async function startWithStall(ageMs = 11 * MINUTE) {
    const fleet = await startFleet(12, { isPartitions: true });
    await fleet.startsIn(ageMs);
    const [key] = fleet.keysOf('a');
    fleet.world.faultOf = (one, worker) => one === key && worker === 'a' && 'hang';
    return fleet;
  }

  it.each([
    { when: 'within three minutes of a single stall', ageMs: 11 * MINUTE, evenAfterMs: 150_000 },
    { when: 'within 75 s of a hang early in a run', ageMs: 5_000, evenAfterMs: 45_000 },
  ])('have even shares again $when', async ({ ageMs, evenAfterMs }) => {
    const { world, startsIn, shares } = await startWithStall(ageMs);
    await startsIn(30_000);
    expect(shares()).toEqual([3, 4, 5]);
    world.faultOf = () => false;
    await startsIn(evenAfterMs);
    expect(shares()).toEqual([4, 4, 4]);
  });

  it('return less and less often to a worker on which they stall', { tags: 'expensive' }, async () => {
    const { startsIn } = await startWithStall();
    await startsIn(70 * MINUTE);
    const returns = (await startsIn(60 * MINUTE)).filter(({ worker }) => worker === 'a');
    expect(returns.length).toBeLessThanOrEqual(2);
  });
});

describe('a work set', () => {
  it('leaves an item where it works if it fails only on its former worker', async () => {
    const { world, working, startsIn, keysOf } = await startFleet(30);
    const [key = ''] = keysOf('a');
    world.faultOf = (one, worker) => one === key && worker === 'a' && 'throw';
    await startsIn(30_000);
    expect([await startsIn(10 * MINUTE), working.size]).toEqual([[], 30]);
  });

  it('counts the time for which an item has hung toward its longest backoff', async () => {
    const { world, startsIn } = await startFleet(6);
    world.faultOf = (key) => key === 't1' && 'hang';
    const times = (await startsIn(10 * MINUTE)).map(({ at }) => at);
    expect(Math.max(...times.slice(1).map((at, index) => at - (times[index] ?? 0)))).toBeLessThan(31_000);
  });

  it('gives a new worker its share of the healthy items beside broken ones', { tags: 'expensive' }, async () => {
    const { world, join, startsIn, shares } = await startFleet(60);
    world.faultOf = (key) => Number(key.slice(1)) % 3 === 0 && 'throw';
    await startsIn(2 * MINUTE);
    await startsIn(2_000, () => join('d'));
    expect(shares()).toEqual([10, 10, 10, 10]);
  });

  it('keeps the count of failures when the worker that has stored it dies', async () => {
    const { set, workers, world, startsIn } = await startFleet(6);
    world.faultOf = (key) => key === 't1' && 'throw';
    await startsIn(2 * MINUTE);
    const { owner, failures = 0 } = (await set.status('t1')) ?? {};
    for (const name of ['a', 'b', 'c'] as const) if (name === owner) workers[name].kill();
    await startsIn(12_000);
    expect((await set.status('t1'))?.failures).toBeGreaterThanOrEqual(failures);
  });

  it('writes the failures of an item less often than it fails', async () => {
    const { admin, world, startsIn } = await startFleet(6);
    const writes: number[] = [];
    const watch = admin.watch('work-sets/connectors/failures/t1');
    void (async () => {
      for await (const batch of watch) if (batch.kind === 'events') writes.push(batch.events.length);
    })();
    world.faultOf = (key) => key === 't1' && 'throw';
    const { length } = await startsIn(5 * MINUTE);
    expect(writes.reduce((sum, count) => sum + count)).toBeLessThan(length);
  });
});
