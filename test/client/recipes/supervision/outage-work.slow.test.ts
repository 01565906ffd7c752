/** Tests what an outage does to finished and running work with default options. */
import { describe, expect, it } from 'vitest';
import { type Client, type CronOptions, QuorateError, revision } from '../../../../client/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { aborted, errorOf, never, startWithClients, waitFor } from '../../fixture.ts';

type Handle = { readonly signal: AbortSignal; readonly stopSignal: AbortSignal };
type Start = (client: Client, body: (handle: Handle) => Promise<void>) => Promise<unknown>;

const value = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const queueOf = (client: Client) => client.queue('work', { value });
const cronWith =
  (options: Partial<CronOptions>): Start =>
  (client, body) =>
    client.cron('work', { rule: '9 0 * * * *', timezone: 'UTC', ...options }, body);

const recipes = {
  job: async (client, body) => {
    await queueOf(client).add(1, { id: 'one' });
    await queueOf(client).process(body, { attempts: 1 });
  },
  // The second call waits for the lock.
  once: (client, body) => Promise.all([client.once('work', body), client.once('work', body)]),
  cron: cronWith({ retries: 1 }),
  feed: (client, body) =>
    client.feed('work', { prefix: 'data/' }).consume((batch) => batch.kind === 'synced' && body(batch)),
} satisfies Record<string, Start>;

/** Each function begins an outage, and returns a function that ends it. */
const outages = {
  restart(cluster: TestCluster) {
    cluster.kill('m1');
    return () => cluster.restart('m1');
  },
  isolation(cluster: TestCluster) {
    cluster.isolate('client');
    return () => cluster.heal();
  },
};

/** Starts the recipe, and waits for its first callback, which runs until `finish`. */
async function begin(start: Start) {
  const fixture = await startWithClients();
  const calls: Handle[] = [];
  const errors: unknown[] = [];
  const finish = Promise.withResolvers<void>();
  const join = (client: Client): void =>
    void start(client, async (handle) => {
      if (calls.push(handle) === 1) await finish.promise;
    }).catch((error: unknown) => errors.push(error));
  join(fixture.client);
  await waitFor(fixture.cluster, () => calls.length > 0);
  return { ...fixture, calls, errors, finish, join, handle: calls[0] as Handle };
}

describe.each(Object.entries(recipes))('%s', (name, start: Start) => {
  describe.each(Object.entries(outages))('in a long %s', (kind, cut) => {
    it.each([15_000, 200_000])('records finished work after %i ms, if that is safe', async (ms) => {
      const { cluster, calls, errors, finish } = await begin(start);
      const mend = cut(cluster);
      await cluster.advance(1_000);
      finish.resolve();
      await cluster.advance(ms);
      mend();
      await cluster.advance(45_000);
      expect([calls.length, errors]).toEqual([name === 'feed' && kind === 'isolation' ? 2 : 1, []]);
    });

    it('repeats work that returns after its signal, and only then', async () => {
      const { cluster, calls, finish } = await begin(start);
      const mend = cut(cluster);
      await cluster.advance(15_000);
      mend();
      await cluster.advance(20_000);
      expect(calls).toHaveLength(1);
      finish.resolve();
      await cluster.advance(5_000);
      expect(calls).toHaveLength(2);
    });
  });

  it.each([1_000, 8_000])(
    'repeats work that returns on its signal while the members are still down for %i ms',
    async (ms) => {
      const { cluster, client } = await startWithClients();
      const signals: AbortSignal[] = [];
      start(client, ({ signal }) => (signals.push(signal) === 1 ? aborted(signal) : Promise.resolve())).catch(String);
      await waitFor(cluster, () => signals.length > 0);
      const mend = outages.restart(cluster);
      await waitFor(cluster, () => signals.some((signal) => signal.aborted));
      await cluster.advance(ms);
      mend();
      await cluster.advance(45_000);
      expect(signals).toHaveLength(2);
    },
  );

  it('records finished work before a waiting process can take it', async () => {
    const { cluster, other, calls, finish, join } = await begin(start);
    join(other);
    await cluster.advance(1_000);
    const mend = outages.restart(cluster);
    finish.resolve();
    await cluster.advance(15_000);
    mend();
    await cluster.advance(45_000);
    expect(calls).toHaveLength(1);
  });

  it('lets the client close while finished work is unrecorded', async () => {
    const { cluster, client, finish } = await begin(start);
    outages.restart(cluster);
    finish.resolve();
    await cluster.advance(45_000);
    await expect(cluster.advanceUntil(client.close())).resolves.toBeUndefined();
  });
});

describe('finished work that another process has taken', () => {
  it.each(['job', 'once', 'feed'] as const)('%s stays with that process', async (name) => {
    const { cluster, other, finish } = await begin(recipes[name]);
    const mend = outages.isolation(cluster);
    finish.resolve();
    const taken = Promise.withResolvers<Handle>();
    const hold = (handle: Handle): Promise<void> => {
      taken.resolve(handle);
      return never();
    };
    recipes[name](other, hold).catch(() => undefined);
    const { signal } = await cluster.advanceUntil(taken.promise);
    const read = async () =>
      (await other.kv.list({ prefix: '' })).entries
        .filter(({ lease }) => lease === undefined)
        .map((kv) => kv.modRevision);
    const before = await read();
    mend();
    await cluster.advance(45_000);
    expect([await read(), signal.aborted]).toEqual([before, false]);
  });

  it.each([true, false])(
    'the first consumer to return waits one TTL for a job (its owner returns: %s)',
    async (returns) => {
      const { cluster, client, other, calls, finish, join } = await begin(recipes.job);
      join(other);
      await cluster.advance(1_000);
      cluster.isolate(client);
      cluster.isolate(other);
      finish.resolve();
      await cluster.advance(15_000);
      cluster.heal();
      cluster.isolate(client);
      await cluster.advance(5_000);
      if (returns) cluster.heal();
      await cluster.advance(15_000);
      expect(calls).toHaveLength(returns ? 1 : 2);
    },
  );
});

it.each(Object.entries({ job: recipes.job, once: recipes.once, cron: cronWith({ rule: '*/3 * * * * *' }) }))(
  '%s waits a limited time for its own hung callback',
  async (_, start: Start) => {
    const { cluster, calls } = await begin(start);
    const mend = outages.restart(cluster);
    await cluster.advance(15_000);
    mend();
    await cluster.advance(25_000);
    expect(calls).toHaveLength(1);
    await waitFor(cluster, () => calls.length > 1);
    expect(String(cluster.timeline)).toContain('no longer waits for its earlier callback');
  },
);

it('once keeps its timeout while it waits for its own earlier function', async () => {
  const { cluster, client } = await begin(recipes.once);
  const mend = outages.restart(cluster);
  await cluster.advance(15_000);
  mend();
  const error = await errorOf(
    cluster,
    client.once('work', () => 1, { timeout: 15_000 }),
  );
  expect(error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied', timeoutReason: 'held' });
});

it('a job does not wait for a callback that its jobTimeout has ended before an outage', async () => {
  const { cluster, calls } = await begin(async (client, body) => {
    await queueOf(client).add(1);
    await queueOf(client).process(body, { jobTimeout: 2_000, backoff: 5_000 });
  });
  await cluster.advance(3_000);
  const mend = outages.isolation(cluster);
  await cluster.advance(15_000);
  mend();
  await cluster.advance(15_000);
  expect(calls).toHaveLength(2);
});

describe('the late result of once', () => {
  /** Isolates the runner for a minute from the return of its function, and then waits for 20 s. */
  async function delayResult(options: { ttl?: number }, meanwhile?: (other: Client) => Promise<unknown>) {
    const fixture = await begin((client, body) => client.once('work', body, options));
    const { cluster, other, finish } = fixture;
    const mend = outages.isolation(cluster);
    finish.resolve();
    meanwhile?.(other).catch(() => undefined);
    await cluster.advance(60_000);
    mend();
    await cluster.advance(20_000);
    return { ...fixture, isStored: async () => (await other.kv.get('once/work')) !== null };
  }

  it('does not keep its call waiting for the next runner', async () => {
    const { errors } = await delayResult({}, (other) => other.once('work', never));
    expect(errors).toMatchObject([{ code: 'GRANT_LOST' }]);
  });

  it('does not follow a newer result that was deleted', async () => {
    const { isStored } = await delayResult({}, (other) =>
      other.once('work', () => 1).then(() => other.kv.delete('once/work')),
    );
    expect(await isStored()).toBe(false);
  });

  it.each([false, true])('is stored after writes to other keys (compacted: %s)', async (isCompacted) => {
    const { isStored } = await delayResult({}, async (other) => {
      await other.kv.put('a', '');
      const { revision } = await other.kv.put('b', '');
      await other.kv.put('c', '');
      if (isCompacted) await other.kv.compact(revision);
    });
    expect(await isStored()).toBe(true);
  });

  it('is stored while another watch of the client starts at a future revision', async () => {
    const { cluster, client, other, finish } = await begin((one, body) => one.once('work', body));
    const watch = client.watch('idle', { from: revision(1_000), allowFuture: true });
    void Array.fromAsync(watch);
    const mend = outages.isolation(cluster);
    finish.resolve();
    await other.kv.put('a', '');
    await cluster.advance(15_000);
    mend();
    await cluster.advance(20_000);
    expect(await other.kv.get('once/work')).not.toBeNull();
  });

  it('follows an older result that was deleted after the lease began', async () => {
    const { cluster, client, other } = await startWithClients();
    await other.kv.put('once/work', '1');
    await client.mutex('keeps the shared lease').acquire();
    await other.kv.delete('once/work');
    const calling = client.once('work', () => (cluster.isolate(client), 2));
    await cluster.advance(15_000);
    cluster.heal();
    expect(await cluster.advanceUntil(calling)).toBe(2);
  });

  it.each([40_000, 100_000])('counts a ttl of %i ms from the return of the function', async (ttl) => {
    const { cluster, isStored } = await delayResult({ ttl });
    expect(await isStored()).toBe(ttl > 80_000);
    await cluster.advance(50_000);
    expect(await isStored()).toBe(false);
  });
});

describe.each(['job', 'feed'] as const)('an unreachable error in a %s', (name) => {
  it('is a failure while the client is connected', async () => {
    const { cluster, calls, finish } = await begin(recipes[name]);
    finish.reject(new QuorateError('UNAVAILABLE'));
    await cluster.advance(20_000);
    expect(calls).toHaveLength(1);
  });

  it('is no failure in the first ten outages', async () => {
    const { cluster, client } = await startWithClients();
    let calls = 0;
    const finish: ((error: Error) => void)[] = [];
    recipes[name](client, () => new Promise((_, reject) => (calls = finish.push(reject)))).catch(() => undefined);
    for (let outage = 0; outage < 12; outage += 1) {
      await cluster.advance(8_000);
      const mend = outages.restart(cluster);
      finish[outage]?.((await errorOf(cluster, client.kv.get('key', { timeout: 1_500 }))) as Error);
      await cluster.advance(10);
      mend();
    }
    expect(calls).toBe(11);
  });
});

describe('the ttl of a schedule', () => {
  it('lets a run outlast an outage', async () => {
    const { cluster, other, finish } = await begin(cronWith({ ttl: 60_000 }));
    const mend = outages.isolation(cluster);
    await cluster.advance(30_000);
    mend();
    finish.resolve();
    await cluster.advance(20_000);
    expect(await other.schedules.history('work')).toMatchObject([{ state: 'succeeded' }]);
  });

  it.each([0, Infinity, '1h'])('is rejected if it is %s', async (ttl) => {
    const { client } = await startWithClients();
    const registering = cronWith({ ttl: ttl as number })(client, never);
    await expect(registering).rejects.toThrow(/^INVALID_ARGUMENT: .*ttl.* must be .*, not /);
  });
});
