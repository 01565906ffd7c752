/** Checks one rule of contributing/recipe-contract.md: no state of a recipe blocks its name after its users are gone. */
import { describe, expect, it } from 'vitest';
import { type Client, workSet } from '../../../client/index.ts';
import type { TestCluster } from '../../../testing/index.ts';
import { errorOf, never, startCluster, startWithClients } from '../fixture.ts';
import { dataRows } from './contract/data-rows.ts';
import { lockRows } from './contract/lock-rows.ts';
import { noop, numberSchema, type RecipeRow } from './contract/row.ts';
import { workerRows } from './contract/worker-rows.ts';

/** Resolves in the middle of using a recipe, and never cleans up. `size` is a setting that all users must agree on. */
type Use = (client: Client, size: number) => Promise<unknown>;

/** Resolves when `start` calls its callback, which never returns. */
function inside(start: (callback: () => Promise<never>) => Promise<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    start(() => {
      resolve();
      return never();
    }).catch(reject);
  });
}

const times = (count: number, call: () => Promise<unknown>) => Promise.all(Array.from({ length: count }, call));

/** Replaces the default use of a recipe, which is to run its callback, or else to make its first call. */
const uses: Readonly<Record<string, Use>> = {
  semaphore: (client, permits) => times(permits, () => client.semaphore('x', { permits }).acquire()),
  partitions: (client, count) => inside((callback) => client.partitions('x', { count }).run(callback)),
  workSet: async (client, size) => {
    await client.kv.put(`items-${size}/a`, '1');
    await inside((callback) => workSet(client, 'x', { prefix: `items-${size}/`, value: numberSchema }).run(callback));
  },
  barrier: (client, count) => times(count, () => client.barrier('x').enter({ count })),
  // A latch keeps its count, because participants may exit after `countDown`. The second user completes it.
  latch: async (client, size) => {
    const latch = client.latch('x', ['2', '3']);
    await latch.countDown(String(size));
    if (size === 3) await latch.wait();
  },
};

function defaultUse({ run, calls }: RecipeRow): Use {
  if (run !== null) return (client) => inside((callback) => run(client, callback, {}));
  const [prepare = expect.unreachable()] = Object.values(calls);
  return async (client) => (await prepare(client))({});
}

const endings: Readonly<Record<string, (cluster: TestCluster, client: Client) => unknown>> = {
  crashed: (cluster, client) => cluster.kill(client),
  'closed their client': (cluster, client) => cluster.advanceUntil(client.close()),
};

describe.each(Object.entries(endings))('after all users of a name have %s', (_, end) => {
  it.each(Object.entries<RecipeRow>({ ...lockRows, ...workerRows, ...dataRows }))(
    '%s serves new users',
    async (recipe, row) => {
      const use = uses[recipe] ?? defaultUse(row);
      const cluster = await startCluster();
      const first = await cluster.connect('first');
      await cluster.advanceUntil(use(first, 2));
      await end(cluster, first);
      await cluster.advance(20_000);
      await expect(cluster.advanceUntil(use(await cluster.connect('second'), 3).then(noop))).resolves.toBeUndefined();
    },
  );
});

describe('a barrier', () => {
  it('stays full while one participant of the group is alive', async () => {
    const { cluster, client, other } = await startWithClients();
    await Promise.all([client, other].map((one) => one.barrier('x').enter({ count: 2 })));
    cluster.kill(client);
    await cluster.advance(20_000);
    await expect(other.barrier('x').enter({ count: 2 })).rejects.toMatchObject({ code: 'BARRIER_FULL' });
  });

  it('is free after a canceled leave, even if another barrier keeps the shared lease alive', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.barrier('y').enter({ count: 1 });
    const presence = await client.barrier('x').enter({ count: 1 });
    expect(await errorOf(cluster, presence.leave({ signal: AbortSignal.abort() }))).toMatchObject({ code: 'CANCELED' });
    await cluster.advance(100);
    await expect(other.barrier('x').enter({ count: 1 })).resolves.toBeDefined();
  });

  it('withdraws a participant that timed out in an outage, even if another barrier keeps the shared lease alive', async () => {
    const { cluster, client } = await startWithClients();
    const ttl = 120_000;
    await client.barrier('y').enter({ count: 1, ttl });
    const entering = client.barrier('x').enter({ count: 2, ttl, timeout: 2_000 });
    await cluster.advance(100);
    cluster.kill('m1');
    expect(await errorOf(cluster, entering)).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await cluster.advance(20_000);
    cluster.restart('m1');
    await cluster.advance(10_000);
    expect(await client.kv.count({ prefix: 'barrier/x/' })).toBe(0);
  });
});
