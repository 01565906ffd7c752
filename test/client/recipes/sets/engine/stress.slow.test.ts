/** Slow workers, too many keys and large sets must not harm the healthy items. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { SetBoard } from '../../../../../client/recipes/sets/engine/set-board.ts';
import { SetWriter } from '../../../../../client/recipes/sets/engine/set-writer.ts';
import { startFleet } from '../fleet.ts';

type Fleet = Awaited<ReturnType<typeof startFleet>>;

afterEach(() => vi.restoreAllMocks());

describe('the items that are handed over to a new worker', () => {
  /** Adds the worker `c` to two others, and calls `onClaim` instead of sending its first claim. */
  async function joinSlowly(onClaim: (fleet: Fleet) => Promise<unknown>) {
    const fleet = await startFleet(120, { workerCount: 2 });
    const claim = Reflect.get(SetWriter.prototype, 'claim');
    const spy = vi.spyOn(SetWriter.prototype, 'claim').mockImplementation(async function (this: SetWriter, ids) {
      if (ids.length > 0) {
        spy.mockRestore();
        await onClaim(fleet);
      }
      return claim.call(this, ids);
    });
    return { ...fleet, starts: await fleet.startsIn(14_000, () => fleet.join('c')) };
  }

  it.each([2_500, 8_000])('wait for it if it is blocked for %i ms, and start once', async (ms) => {
    const { starts, shares } = await joinSlowly(({ cluster, admin }) => cluster.processOf(admin).sleep(ms));
    expect([starts.length, shares()]).toEqual([40, [40, 40, 40]]);
  });

  it('return to the other workers if it keeps its lease and never claims them', async () => {
    const { working, keysOf } = await joinSlowly(({ cluster, admin }) => cluster.processOf(admin).sleep(60_000));
    expect([working.size, keysOf('c')]).toEqual([120, []]);
  });
});

describe.each([{ maxKeys: 6 }, { maxBytes: 6 * 'tenants/t11'.length }])('a work set beyond %j', (limits) => {
  it('runs the oldest keys through a deploy, an outage and a new read of its prefix', async () => {
    const fleet = await startFleet(4, { workerCount: 1, ...limits });
    const { cluster, admin, workers, working, join, startsIn } = fleet;
    const running = () => [...working.keys()].sort().join(' ');
    for (const key of ['z9', 'a5', 'a4', 'a3', 'a2', 'a1']) await admin.kv.put(`tenants/${key}`, '1');
    await startsIn(1_000, () => join('b'));
    await startsIn(1_000, workers.a.stop);
    expect(running()).toBe('a5 t1 t2 t3 t4 z9');

    const heal = cluster.partition(cluster.members);
    await startsIn(15_000);
    await startsIn(30_000, heal);
    expect(running()).toBe('a5 t1 t2 t3 t4 z9');

    await admin.kv.delete('tenants/t1');
    const starts = await startsIn(31_000, () => admin.kv.put('tenants/a0', '1'));
    expect([starts.map(({ key }) => key), running()]).toEqual([['a4'], 'a4 a5 t2 t3 t4 z9']);
  });
});

it('a value that grows beyond maxBytes restarts its item, and stops the newest one', async () => {
  const { admin, working, startsIn } = await startFleet(3, { workerCount: 1, maxBytes: 3 * 'tenants/t11'.length });
  const starts = await startsIn(1_000, () => admin.kv.put('tenants/t1', '100'));
  expect([starts.map(({ key }) => key), [...working.keys()].sort()]).toEqual([['t1'], ['t1', 't2']]);
});

describe('the workers of a large set visit each item no more often than those of a small one', () => {
  async function expectLinear(change: (fleet: Fleet) => Promise<unknown>): Promise<void> {
    const visitsPerItem = async (count: number): Promise<number> => {
      const fleet = await startFleet(count, { workerCount: 1, progressTimeout: 600_000 });
      const spy = vi.spyOn(SetBoard.prototype, 'entry');
      await change(fleet);
      const visits = spy.mock.calls.length;
      spy.mockRestore();
      expect([fleet.working.size, fleet.starts.length > count]).toEqual([count, true]);
      return visits / count;
    };
    const small = await visitsPerItem(100);
    expect(await visitsPerItem(800)).toBeLessThan(1.1 * small);
  }

  it('when a worker joins', { tags: 'expensive' }, () =>
    expectLinear(({ join, startsIn }) => startsIn(2_000, () => join('b'))),
  );

  it('when they return from an outage', { tags: 'expensive' }, () =>
    expectLinear(async ({ cluster, startsIn }) => {
      const heal = cluster.partition(cluster.members);
      await startsIn(15_000);
      await startsIn(30_000, heal);
    }),
  );
});
