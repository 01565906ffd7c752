/** A work set blames the item or the worker, whichever is broken. */
import { describe, expect, it } from 'vitest';
import { isLive } from '../../../../client/index.js';
import { isNightly } from '../../../harness/seed.js';
import { countCommands } from '../../fixture-internals.js';
import { FAULTS, PROGRESS_TIMEOUT, startFleet } from './fleet.js';

const SEEDS = isNightly ? [1, 2, 3, 4, 5] : [1];
const MINUTE = 60_000;

describe.each(SEEDS)('300 items on three workers, with seed %i', (seed) => {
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

  describe.each(FAULTS)('with the fault %s', (fault) => {
    it('one broken item restarts no other, and works within a minute of its repair', async () => {
      const { set, workers, world, working, startsIn, shares, keysOf } = await startFleet(302, {}, seed);
      // Without the broken item, its worker has two items less than the others.
      const [broken = ''] = ['a', 'b', 'c'].map(keysOf).find(({ length }) => length === 100) ?? [];
      world.faultOf = (key) => key === broken && fault;
      const starts = await startsIn(10 * MINUTE);
      expect(starts.filter(({ key }) => key !== broken)).toEqual([]);
      expect(starts.length).toBeLessThanOrEqual(40);
      expect(new Set(starts.map(({ worker }) => worker)).size).toBe(3);
      const status = await set.status(broken);
      expect(status).toMatchObject({ state: 'failing', error: expect.stringMatching(/is broken|progressTimeout/) });
      expect(status?.failures).toBeGreaterThanOrEqual(starts.length);
      for (const { client } of Object.values(workers))
        expect([isLive(client), client.stats().abandonedCallbacks]).toEqual([true, 0]);
      world.faultOf = () => false;
      const later = [...(await startsIn(MINUTE))];
      expect(working.has(broken)).toBe(true);
      later.push(...(await startsIn(MINUTE)));
      expect([later.filter(({ key }) => key !== broken), shares()]).toEqual([[], [100, 101, 101]]);
      expect(await set.status(broken)).toMatchObject({ state: 'running', failures: 0, error: undefined });
    });

    it('the items of a broken worker move, and return after its repair', async () => {
      const { workers, world, working, startsIn, shares, keysOf } = await startFleet(300, {}, seed);
      const own = new Set(keysOf('a'));
      world.faultOf = (_, worker) => worker === 'a' && fault;
      const first = await startsIn(90_000);
      expect([working.size, keysOf('a')]).toEqual([expect.closeTo(300, -0.5), []]);
      const further = await startsIn(10 * MINUTE);
      expect(further.length).toBeLessThanOrEqual(60);
      expect([...first, ...further].filter(({ key }) => !own.has(key))).toEqual([]);
      expect(Object.values(workers).map(({ client }) => isLive(client))).toEqual([fault !== 'block', true, true]);
      world.faultOf = () => false;
      await startsIn(10 * MINUTE);
      expect([shares(), isLive(workers.a.client)]).toEqual([[100, 100, 100], true]);
    });

    it.each([5_000, 3 * MINUTE])(
      'all items work within 45 s after an outage of %i ms of their database',
      async (ms) => {
        const { workers, world, working, startsIn, shares } = await startFleet(300, {}, seed);
        world.faultOf = () => fault;
        await startsIn(ms + 3_000);
        for (const { client } of Object.values(workers)) expect(isLive(client)).toBe(true);
        world.faultOf = () => false;
        // A hung callback notices the repair only by its stall.
        const worked = new Set(
          (await startsIn(45_000 + (fault === 'throw' ? 0 : PROGRESS_TIMEOUT / 4))).map(({ key }) => key),
        );
        expect(new Set([...worked, ...working.keys()]).size).toBe(300);
        await startsIn(2 * MINUTE);
        expect(shares()).toEqual([100, 100, 100]);
      },
    );
  });

  it.each([true, false])('restart once in a rolling deploy beside a hung item (surge: %s)', async (isSurge) => {
    const { workers, world, join, startsIn, shares } = await startFleet(300, { rebalanceDelay: MINUTE }, seed);
    world.faultOf = (key) => key === 't7' && 'block';
    await startsIn(3 * MINUTE);
    const starts = await startsIn(3 * MINUTE, async () => {
      for (const [name, { stop }] of Object.entries(workers)) {
        const steps = [stop, () => join(`${name}2`)];
        for (const step of isSurge ? steps.toReversed() : steps) await startsIn(15_000, step);
      }
    });
    const healthy = starts.map(({ key }) => key).filter((key) => key !== 't7');
    expect([healthy.length, new Set(healthy).size, shares()]).toEqual([299, 299, [99, 100, 100]]);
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

  it('gives a new worker its share of the healthy items beside broken ones', async () => {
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

  it('writes the failures of an item at most once per backoff', async () => {
    const { admin, world, startsIn } = await startFleet(6);
    const writes: number[] = [];
    const watch = admin.watch('work-sets/connectors/failures/t1');
    void (async () => {
      for await (const batch of watch) if (batch.kind === 'events') writes.push(batch.events.length);
    })();
    world.faultOf = (key) => key === 't1' && 'throw';
    const { length } = await startsIn(5 * MINUTE);
    expect(writes.reduce((sum, count) => sum + count)).toBe(length + 1);
  });
});
