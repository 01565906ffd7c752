/** The workers of a set come to rest, with an owner for every item, after their views or their abilities have differed. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { Balancer } from '../../../../../client/recipes/sets/engine/balancer.ts';
import { SetBoard } from '../../../../../client/recipes/sets/engine/set-board.ts';
import { SetWriter } from '../../../../../client/recipes/sets/engine/set-writer.ts';
import { changeAlarm, countCommands } from '../../../fixture-internals.ts';
import { startFleet } from '../fleet.ts';
import { MINUTE } from './table.ts';

const indexOf = (key: string): number => Number(key.slice(1));

afterEach(() => vi.restoreAllMocks());

describe('a new key starts in time', () => {
  it('after a new worker has taken an item whose failure only the other workers remember', async () => {
    const { cluster, set, workers, world, join, add, startsIn, keysOf } = await startFleet(6, { workerCount: 2 });
    const [key = ''] = keysOf('a');
    world.faultOf = (one, worker) => one === key && worker === 'a' && 'throw';
    while ((await set.status(key))?.state !== 'failing') await cluster.advance(500);
    cluster.pause('b');
    await workers.a.stop();
    await startsIn(500, () => join('d'));
    await startsIn(15_000, () => cluster.resume('b'));
    for (let added = 0; added < 4; added += 1) expect(await startsIn(1_000, () => add(1))).toHaveLength(1);
  });

  it('while its worker is dead, and further keys keep arriving', async () => {
    const { admin, workers, working, startsIn } = await startFleet(30);
    workers.c.kill();
    for (let added = 0; added < 12; added += 1) await startsIn(500, () => admin.kv.put(`tenants/u${10 + added}`, '1'));
    expect(['u10', 'u11', 'u12'].filter((key) => !working.has(key))).toEqual([]);
  });

  it('and a deleted one is released, while new failures arrive during every write of failures', {
    tags: 'expensive',
  }, async () => {
    const { cluster, admin, world, add, startsIn } = await startFleet(400, { workerCount: 1, progressTimeout: 2_000 });
    const failures = Reflect.get(SetWriter.prototype, 'failures');
    vi.spyOn(SetWriter.prototype, 'failures').mockImplementation(async function (this: SetWriter, writes) {
      const isWritten = await failures.call(this, writes);
      if (isWritten) await cluster.processOf(admin).sleep(300);
      return isWritten;
    });
    world.faultOf = (key) => key !== 't1' && 'throw';
    await startsIn(2_000);
    await admin.kv.delete('tenants/t1');
    expect((await startsIn(1_000, () => add(1))).map(({ key }) => key)).toContain('t401');
    await startsIn(5_000);
    expect(await admin.kv.get('work-sets/connectors/owners/t1')).toBeNull();
  });
});

describe('items stay where they work', () => {
  it.each(['throw', 'hang'] as const)('if a third of them %s on one worker', async (fault) => {
    const { world, working, startsIn } = await startFleet(60, { workerCount: 2 });
    world.faultOf = (key, worker) => worker === 'a' && indexOf(key) % 3 === 0 && fault;
    await startsIn(MINUTE);
    expect([await startsIn(3 * MINUTE), working.size]).toEqual([[], 60]);
  });

  it('if the schema of one worker rejects a third of them', async () => {
    const { cluster, admin, working, join, startsIn } = await startFleet(0, { workerCount: 1 });
    await join('newer', { value: z.coerce.number() });
    cluster.pause('newer');
    for (let index = 1; index <= 60; index += 1) await admin.kv.put(`tenants/t${index}`, index % 3 ? '1' : '"1"');
    await startsIn(1_000, () => cluster.resume('newer'));
    expect([await countCommands(cluster, 5_000), working.size]).toEqual([0, 60]);
  });
});

describe('a worker is not suspect', { tags: 'expensive' }, () => {
  it('after the loss of its lease, because one item has stalled on it before', async () => {
    const { cluster, workers, world, startsIn, shares, keysOf } = await startFleet(9);
    const [key = ''] = keysOf('a');
    world.faultOf = (one, worker) => one === key && worker === 'a' && 'hang';
    await startsIn(MINUTE);
    world.faultOf = () => false;
    const heal = cluster.isolate(workers.a.client);
    await startsIn(15_000);
    await startsIn(15_000, heal);
    expect(shares()).toEqual([3, 3, 3]);
  });

  it('for good, if an item that has failed on it is deleted while it has no lease', async () => {
    const { cluster, admin, workers, world, startsIn, shares, keysOf } = await startFleet(10);
    const [key = ''] = keysOf('a');
    world.faultOf = (_, worker) => worker === 'a' && 'hang';
    await startsIn(22_000);
    world.faultOf = () => false;
    const heal = cluster.isolate(workers.a.client);
    await startsIn(15_000, () => admin.kv.delete(`tenants/${key}`));
    await startsIn(2 * MINUTE, heal);
    expect(shares()).toEqual([3, 3, 3]);
  });

  it('for good, if most values are invalid', async () => {
    const { admin, add, startsIn, shares } = await startFleet(3);
    for (let index = 0; index < 30; index += 1) await startsIn(200, () => admin.kv.put(`tenants/u${index}`, '""'));
    await startsIn(12 * MINUTE);
    await startsIn(1_000, () => add(6));
    expect(shares()).toEqual([3, 3, 3]);
  });

  it('beside a new worker on which all items fail too', async () => {
    const { set, world, join, startsIn } = await startFleet(150);
    world.faultOf = () => 'hang';
    await startsIn(30_000);
    await startsIn(30_000, () => join('d'));
    const onNew = (await set.list()).filter(({ owner }) => owner === 'd');
    expect(onNew.length).toBeLessThanOrEqual(75);
  });
});

describe('the steps of a worker', () => {
  it('wait for an alarm that prevents a claim, also beyond the rebalanceDelay', async () => {
    const { cluster, working, add, startsIn } = await startFleet(1, { workerCount: 1, rebalanceDelay: 2_000 });
    cluster.pause('a');
    await add(1);
    await changeAlarm(cluster, 'ACTIVATE', 'CORRUPT');
    const decide = Reflect.get(Balancer.prototype, 'decide');
    const spy = vi.spyOn(Balancer.prototype, 'decide').mockImplementation(function (this: Balancer, now) {
      if (spy.mock.calls.length > 100) throw new Error('the worker is spinning');
      return decide.call(this, now);
    });
    await startsIn(20_000, () => cluster.resume('a'));
    await startsIn(6_000, () => changeAlarm(cluster, 'DEACTIVATE', 'CORRUPT'));
    expect(working.size).toBe(2);
  });

  it('visit few items for a new key, while many items stay beyond their share', async () => {
    const { world, add, startsIn } = await startFleet(400, { workerCount: 2 });
    world.faultOf = (key, worker) => worker === 'a' && indexOf(key) % 10 === 0 && 'throw';
    await startsIn(40_000);
    const spy = vi.spyOn(SetBoard.prototype, 'entry');
    expect(await startsIn(100, () => add(1))).toHaveLength(1);
    expect(spy.mock.calls.length).toBeLessThan(50);
  });

  it('visit a limited number of the failing items that wait for another worker', async () => {
    const { cluster, world, startsIn } = await startFleet(1_000, { workerCount: 2, progressTimeout: 5_000 });
    world.faultOf = (_, worker) => worker === 'a' && 'hang';
    await startsIn(3_000);
    await startsIn(3_000, () => cluster.pause('b'));
    const spy = vi.spyOn(SetBoard.prototype, 'entry');
    await startsIn(1_000);
    expect(spy.mock.calls.length).toBeLessThan(200);
  });
});
