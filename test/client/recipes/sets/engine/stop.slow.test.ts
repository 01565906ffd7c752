/** A callback that ignores the stop of its worker holds up only its own item. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { workSet } from '../../../../../client/index.ts';
import { silentLogger } from '../../../../../server/lib/logger.ts';
import { never, startCluster } from '../../../fixture.ts';
import { countCommands } from '../../../fixture-internals.ts';
import { startFleet } from '../fleet.ts';

/** The worker `a` has 40 items, of which one has just begun to hang. */
async function startWithHungItem(options = {}) {
  const fleet = await startFleet(120, { progressTimeout: 60_000, ...options });
  await fleet.startsIn(150_000);
  const [hung = '', ...healthy] = fleet.keysOf('a');
  fleet.world.faultOf = (key, worker) => key === hung && worker === 'a' && 'block';
  await fleet.startsIn(25_000);
  const keysIn = async (ms: number, action?: () => unknown) => (await fleet.startsIn(ms, action)).map(({ key }) => key);
  return { ...fleet, hung, healthy: healthy.toSorted(), keysIn };
}

describe('a stopping worker with a hung callback', () => {
  it.each([
    { stop: 'its signal', heldMs: 10_000 },
    { stop: 'client.close', heldMs: 5_000 },
  ])('releases its other items within a second of $stop', async ({ stop, heldMs }) => {
    const { workers, world, hung, healthy, keysIn, shares } = await startWithHungItem();
    const begin = (): void => void (stop === 'its signal' ? workers.a.stopping.abort() : workers.a.client.close());
    expect((await keysIn(1_000, begin)).toSorted()).toEqual(healthy);
    expect(await keysIn(heldMs - 1_100)).toEqual([]);
    expect(await keysIn(60_000)).toEqual([hung]);
    expect([shares(), world.overlaps]).toEqual([[60, 60], 0]);
  });

  it('leaves its items to its replacement during rebalanceDelay', async () => {
    const { workers, join, hung, healthy, keysIn, keysOf } = await startWithHungItem({ rebalanceDelay: 60_000 });
    expect(await keysIn(3_000, () => workers.a.stopping.abort())).toEqual([]);
    expect((await keysIn(1_000, () => join('a2'))).toSorted()).toEqual(healthy);
    expect(await keysIn(120_000)).toEqual([hung]);
    expect(keysOf('a2')).toHaveLength(40);
  });
});

it('a stopping worker whose callbacks return at once writes nothing but the revocation of its lease', async () => {
  const { cluster, workers } = await startFleet(30, { workerCount: 1 });
  expect(await countCommands(cluster, 1_000, () => workers.a.stopping.abort())).toBe(1);
});

it('client.close gives no advice about stopTimeout for a callback that has stalled before', async () => {
  const cluster = await startCluster();
  const warnings: string[] = [];
  const client = await cluster.connect('a', { logger: { ...silentLogger, warn: (text) => void warnings.push(text) } });
  await client.kv.put('tenants/hung', '1');
  void workSet(client, 'connectors', { prefix: 'tenants/', value: z.number() }).run(never, { progressTimeout: 1_000 });
  await cluster.advance(1_500);
  expect(warnings.splice(0)).toContainEqual(expect.stringContaining('is released'));
  await cluster.advanceUntil(client.close());
  expect(warnings.filter((text) => text.includes('stopTimeout'))).toEqual([]);
});
