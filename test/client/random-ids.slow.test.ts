import { describe, expect, it } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import { seededRandom } from '../../server/lib/random.ts';
import type { TestCluster } from '../../testing/index.ts';
import { startCluster, startWithClients } from './fixture.ts';
import { connectSettings } from './fixture-internals.ts';

async function startWithConstantRandom(): Promise<{ cluster: TestCluster; a: Client; b: Client }> {
  const cluster = await startCluster();
  const open = async (name: string): Promise<Client> => {
    const { endpoints, clock, transport } = await connectSettings(cluster, name);
    return cluster.advanceUntil(connect(endpoints, { clock, transport, random: { below: () => 0 } }));
  };
  return { cluster, a: await open('a'), b: await open('b') };
}

describe('two clients with a constant random source and their own clock and transport', () => {
  it('do not hold a mutex together', async () => {
    const { cluster, a, b } = await startWithConstantRandom();
    const lock = await a.mutex('m').acquire();
    expect(await cluster.advanceUntil(b.mutex('m').tryAcquire())).toBeNull();
    expect(await lock.release()).toBe(true);
  });

  it('do not share a lease', async () => {
    const { cluster, a, b } = await startWithConstantRandom();
    await a.kv.put('short', 'v', { ttl: 5_000 });
    await cluster.advanceUntil(b.kv.put('long', 'v', { ttl: 60_000 }));
    await cluster.advance(20_000);
    expect(await b.kv.get('long')).not.toBeNull();
  });

  it('count as two participants of a barrier', async () => {
    const { cluster, a, b } = await startWithConstantRandom();
    const entered = Promise.all([a, b].map((client) => client.barrier('b').enter({ count: 2 })));
    await expect(cluster.advanceUntil(entered)).resolves.toHaveLength(2);
  });
});

describe('a seeded random option without ids', () => {
  const lockWithSeed = async (seed: number) => {
    const cluster = await startCluster();
    const { endpoints, clock, transport } = await connectSettings(cluster, 'a');
    const client = await cluster.advanceUntil(connect(endpoints, { clock, transport, random: seededRandom(seed) }));
    const { attempt } = await client.mutex('m').acquire();
    await client.kv.put('k', 'v', { ttl: 5_000 });
    return { attempt, lease: (await client.kv.get('k'))?.lease };
  };

  it('determines the IDs of lock requests', async () => {
    const { attempt } = await lockWithSeed(1);
    expect((await lockWithSeed(1)).attempt).toBe(attempt);
    expect((await lockWithSeed(2)).attempt).not.toBe(attempt);
  });

  it('gives clients with the same seed different leases', async () => {
    expect((await lockWithSeed(1)).lease).not.toBe((await lockWithSeed(1)).lease);
  });
});

describe('random.ids', () => {
  it('follows the seed of a test cluster', async () => {
    const attemptOf = async (seed: number): Promise<string> => {
      const { client } = await startWithClients({ seed });
      return (await client.mutex('m').acquire()).attempt;
    };
    const first = await attemptOf(1);
    expect(await attemptOf(1)).toBe(first);
    expect(await attemptOf(2)).not.toBe(first);
  });

  it('is rejected unless it is a random source', async () => {
    const { endpoints, clock, transport } = await connectSettings(await startCluster(), 'a');
    const connecting = connect(endpoints, { clock, transport, random: { below: () => 0, ids: true as never } });
    await expect(connecting).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      detail: expect.stringContaining('random.ids'),
    });
  });
});
