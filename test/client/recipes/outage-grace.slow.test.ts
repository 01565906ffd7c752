/** Tests `outageGrace` in every recipe that runs a callback under a lease of its own. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, type Grant, put, whenHeld } from '../../../client/index.ts';
import { queueKeys } from '../../../common/recipes/queue.ts';
import { ownerKey } from '../../../common/recipes/partitions.ts';
import { testCluster } from '../../../testing/index.ts';
import { runOneItem } from './contract/worker-rows.ts';

type Handle = Pick<Grant, 'token' | 'signal' | 'assertHeld'>;

interface Recipe {
  /** Starts work that calls `body` once. */
  readonly start: (client: Client, body: (handle: Handle) => Promise<void>) => Promise<unknown>;
  readonly isRecorded?: (client: Client) => Promise<boolean>;
  /** Takes the work away, as an operator does. */
  readonly take?: (client: Client) => Promise<unknown>;
  /** Whether a callback that the outage has failed is called again. */
  readonly retries?: true;
}

const options = { outageGrace: 180_000 };
const value = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const queueOf = (client: Client) => client.queue('work', { value });
const isQueueDone = async (client: Client): Promise<boolean> => {
  const { ready, active, delayed, dead } = await queueOf(client).stats();
  return ready + active + delayed + dead === 0;
};
const hasEffect = async (client: Client): Promise<boolean> => (await client.kv.get('effect'))?.version === 1;

const recipes: Readonly<Record<string, Recipe>> = {
  'a job': {
    async start(client, body) {
      await queueOf(client).add(1);
      await queueOf(client).process(body, { ...options, attempts: 1 });
    },
    isRecorded: isQueueDone,
    take: (client) => client.kv.delete({ prefix: queueKeys('work').active }),
    retries: true,
  },
  'a job with ackOp': {
    async start(client, body) {
      await queueOf(client).add(1);
      await queueOf(client).process(async (job) => {
        const ack = job.ackOp();
        await body(job);
        await client.txn().then(put('effect', ''), ack).commit();
      }, options);
    },
    isRecorded: hasEffect,
    take: (client) => client.kv.delete({ prefix: queueKeys('work').active }),
  },
  'a partition': {
    start: (client, body) => client.partitions('work', { count: 1 }).run(body, options),
    take: (client) => client.kv.delete(ownerKey('work', 0)),
    retries: true,
  },
  'an item': {
    start: (client, body) => runOneItem(client, body, options),
    take: (client) => client.kv.delete('work-sets/x/owners/only'),
    retries: true,
  },
  'a feed batch': {
    start: (client, body) =>
      client.feed('work', { prefix: 'data/' }).consume(async (batch) => {
        if (batch.kind !== 'synced') return;
        await body(batch.grant);
        await batch.commit(put('effect', ''));
      }, options),
    isRecorded: hasEffect,
    retries: true,
  },
  'a feed sink': {
    start: (client, body) =>
      client.feed('work', { prefix: 'data/' }).consume(
        {
          load: () => Promise.resolve(0),
          async store({ grant }, _, batch) {
            if (batch?.kind !== 'synced') return;
            await body(grant);
            await batch.commit(put('effect', ''));
          },
        },
        options,
      ),
    isRecorded: hasEffect,
    retries: true,
  },
  once: {
    start: (client, body) => client.once('work', (run) => body(run).then(() => true), options),
    isRecorded: (client) => client.once('work', () => false),
  },
  transact: {
    start: (client, body) =>
      client.mutex('work').run(async (lock) => {
        await body(lock);
        await client.transact(async (tx) => {
          tx.require(lock);
          await tx.get('effect');
          tx.put('effect', '');
        });
      }, options),
    isRecorded: hasEffect,
  },
  'a cron run': {
    async start(client, body) {
      const due = new Date(client.clock.wallTime() + 3_000);
      const rule = `${due.getUTCSeconds()} ${due.getUTCMinutes()} * * * *`;
      await client.cron('work', { rule, timezone: 'UTC', retries: 1, ...options }, body);
    },
    isRecorded: async (client) =>
      (await client.kv.list({ prefix: 'cron/work/' })).entries.some((kv) => kv.text().includes('succeeded')),
    retries: true,
  },
};

/** Starts the recipe, and kills the only member while the first callback runs. */
async function beginOutage({ start }: Recipe) {
  const cluster = await testCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = await cluster.connect('client');
  const operator = await cluster.connect('operator');
  const calls: Handle[] = [];
  const errors: unknown[] = [];
  const started = Promise.withResolvers<Handle>();
  const finish = Promise.withResolvers<void>();
  start(client, async (handle) => {
    calls.push(handle);
    handle.assertHeld();
    started.resolve(handle);
    if (calls.length === 1) await finish.promise;
  }).catch((error: unknown) => errors.push(error));
  const handle = await cluster.advanceUntil(started.promise);
  cluster.kill('m1');
  const endOutage = async (): Promise<void> => {
    cluster.restart('m1');
    await cluster.advance(20_000);
  };
  return { cluster, client, operator, calls, errors, handle, finish, endOutage };
}

const outcomeOf = async (call: () => unknown): Promise<unknown> => {
  try {
    await call();
    return 'held';
  } catch (error) {
    return error;
  }
};

const rows = Object.entries(recipes);

describe.each(rows)('%s with outageGrace', (_, recipe) => {
  const { isRecorded } = recipe;

  it('is at risk during an outage, and held afterwards', async () => {
    const { cluster, calls, handle, finish, endOutage } = await beginOutage(recipe);
    await cluster.advance(30_000);
    expect(await outcomeOf(() => handle.assertHeld())).toMatchObject({ code: 'LEASE_AT_RISK' });
    const held = outcomeOf(() => whenHeld(handle).then(() => handle.assertHeld()));
    await endOutage();
    expect([await held, handle.signal.aborted, calls.length]).toEqual(['held', false, 1]);
    finish.resolve();
  });

  it.each([
    [0, 30_000],
    [20_000, 30_000],
    [0, 150_000],
    [20_000, 150_000],
  ])('runs once if it returns after %i ms of an outage of %i ms', async (returnMs, outageMs) => {
    const { cluster, operator, calls, errors, finish, endOutage } = await beginOutage(recipe);
    await cluster.advance(returnMs);
    finish.resolve();
    await cluster.advance(outageMs - returnMs);
    await endOutage();
    expect([calls.length, errors]).toEqual([1, []]);
    if (isRecorded) expect(await cluster.advanceUntil(isRecorded(operator))).toBe(true);
  });

  it('is lost when the grace ends', async () => {
    const { cluster, handle, finish } = await beginOutage(recipe);
    await cluster.advance(options.outageGrace);
    expect(handle.signal.aborted).toBe(false);
    const held = outcomeOf(() => whenHeld(handle));
    await cluster.advance(10_000);
    expect(handle.signal.aborted).toBe(true);
    expect(await held).toMatchObject({ code: 'GRANT_LOST' });
    finish.resolve();
  });

  it('does not delay client.close until the grace ends', async () => {
    const { cluster, client, finish } = await beginOutage(recipe);
    await cluster.advance(20_000);
    finish.resolve();
    await expect(cluster.advanceUntil(client.close(), { timeLimit: 40_000 })).resolves.toBeUndefined();
  });
});

it.each(rows.filter(([, { retries }]) => retries))(
  '%s runs again only after the outage if assertHeld has failed it',
  async (_, recipe) => {
    const { isRecorded } = recipe;
    const { cluster, operator, calls, errors, handle, finish, endOutage } = await beginOutage(recipe);
    await cluster.advance(20_000);
    finish.reject((await outcomeOf(() => handle.assertHeld())) as Error);
    await cluster.advance(20_000);
    expect(calls).toHaveLength(1);
    await endOutage();
    expect([calls.length, errors]).toEqual([2, []]);
    expect(String(cluster.timeline)).not.toMatch(/" starts again/);
    if (isRecorded) expect(await cluster.advanceUntil(isRecorded(operator))).toBe(true);
  },
);

it.each(rows.flatMap(([name, recipe]) => (recipe.take ? [[name, recipe, recipe.take] as const] : [])))(
  '%s is lost if an operator takes it before the client returns',
  async (_, recipe, take) => {
    const { cluster, operator, errors, handle, finish } = await beginOutage(recipe);
    await cluster.advance(15_000);
    const held = outcomeOf(() => whenHeld(handle));
    cluster.isolate('client');
    cluster.restart('m1');
    await cluster.advanceUntil(take(operator));
    cluster.heal();
    await cluster.advance(20_000);
    expect(await held).toMatchObject({ code: 'GRANT_LOST', detail: expect.stringContaining('released') });
    expect([handle.signal.aborted, errors]).toEqual([true, []]);
    finish.resolve();
  },
);

it('a registration with outageGrace keeps its key and lease through an outage', async () => {
  const cluster = await testCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = await cluster.connect('client');
  await cluster.advanceUntil(client.registry('api').register({ address: 'api:80', ...options }));
  const leases = async () =>
    (await cluster.advanceUntil(client.kv.list({ prefix: '' }))).entries.map(({ lease }) => lease);
  const before = await leases();
  cluster.kill('m1');
  await cluster.advance(150_000);
  cluster.restart('m1');
  await cluster.advance(20_000);
  expect(before).toHaveLength(1);
  expect(await leases()).toEqual(before);
});
