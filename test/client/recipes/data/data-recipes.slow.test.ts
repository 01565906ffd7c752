import { describe, expect, it } from 'vitest';
import { type Client, QuorateError, type Transaction } from '../../../../client/index.ts';
import { asEtcd } from '../../etcd-transport.ts';
import { errorOf, startWithClients } from '../../fixture.ts';
import { connectCustom } from '../../fixture-internals.ts';

const times = <T>(count: number, call: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, index) => call(index)));

it('client.counter starts at 0, and its watch yields the new value after another client adds to it', async () => {
  const { client, other } = await startWithClients();
  const values = client.counter('c').watch();
  expect([await client.counter('c').get(), (await values.next()).value]).toEqual([0, 0]);
  await other.counter('c').add(5);
  expect([await client.counter('c').get(), (await values.next()).value]).toEqual([5, 5]);
});

describe('IDs from the generator client.ids', () => {
  it('are unique, increase within a client, and cost one write per reserved block of IDs', async () => {
    const { client, other } = await startWithClients();
    const take = (one: Client): Promise<number[]> => times(25, () => one.ids('i', { block: 10 }).next());
    const lists = await Promise.all([take(client), take(other)]);
    expect(new Set(lists.flat()).size).toBe(50);
    for (const list of lists) expect(list).toEqual(list.toSorted((a, b) => a - b));
    expect(await client.kv.get('ids/i')).toMatchObject({ version: 6 });
  });

  it('keep increasing within a client after the stored counter is lowered, as by a restore', async () => {
    const { client } = await startWithClients();
    const next = (): Promise<number> => client.ids('i', { block: 2 }).next();
    await client.kv.put('ids/i', '100');
    expect([await next(), await next()]).toEqual([101, 102]);
    await client.kv.put('ids/i', '5');
    expect(await next()).toBeGreaterThan(102);
  });

  it('are issued to a waiting caller even if a concurrent, earlier call is aborted', async () => {
    const { cluster, client } = await startWithClients();
    const aborter = new AbortController();
    const calls = Promise.allSettled([client.ids('i').next({ signal: aborter.signal }), client.ids('i').next()]);
    aborter.abort();
    expect(await cluster.advanceUntil(calls)).toMatchObject([
      { reason: { code: 'CANCELED' } },
      { value: expect.any(Number) },
    ]);
  });
});

describe('client.once (runs a callback once per key across clients)', () => {
  it('runs one of the concurrent callbacks, and returns its stored result to all callers', async () => {
    const { cluster, client, other } = await startWithClients();
    const tokens: number[] = [];
    const results = await cluster.advanceUntil(
      times(6, (index) =>
        (index % 2 === 0 ? client : other).once(
          'k',
          ({ token }) => (tokens.push(token), new Date(index).toISOString()),
        ),
      ),
    );
    expect(tokens).toEqual([expect.any(Number)]);
    expect([...new Set(results)]).toEqual([expect.stringMatching(/^1970/)]);
    const { sent } = client.stats();
    await client.once('k', () => expect.unreachable());
    expect(client.stats().sent).toBe(sent + 1);
  });

  it('runs another callback if the last one threw, or its result has expired', async () => {
    const { cluster, client } = await startWithClients();
    expect(
      await errorOf(
        cluster,
        client.once('k', () => Promise.reject(new Error('failed'))),
      ),
    ).toEqual(new Error('failed'));
    await client.once('k', () => undefined, { ttl: 2_000 });
    expect(await client.once('k', () => 2)).toBeUndefined();
    await cluster.advance(4_000);
    expect(await client.once('k', () => 3)).toBe(3);
  });

  it('discards the result of a caller that lost its lock, and returns the result of its successor', async () => {
    const { cluster, client, other } = await startWithClients();
    const slow = client.once(
      'k',
      ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve('stale'))),
      { lockTtl: 2_000 },
    );
    await cluster.advance(100);
    cluster.isolate(client);
    expect(await cluster.advanceUntil(other.once('k', () => 'fresh'))).toBe('fresh');
    await cluster.recover();
    expect(await cluster.advanceUntil(slow)).toBe('fresh');
  });
});

describe('a rate limiter', () => {
  const open = async () => {
    const opened = await startWithClients();
    await opened.cluster.advance(10_100 - (opened.cluster.now % 10_000));
    return opened;
  };

  it('shares its limit between clients, then refuses without a request until retryAfter has passed', async () => {
    const { cluster, client, other } = await open();
    const take = (one: Client) => one.rateLimiter('r', { limit: 5, window: 10_000 }).take();
    const decisions = await cluster.advanceUntil(times(8, (index) => take(index % 2 === 0 ? client : other)));
    expect(decisions.filter(({ ok }) => ok)).toHaveLength(5);
    cluster.isolate(client);
    const { ok, retryAfter } = await take(client);
    expect([ok, Math.round(retryAfter / 1_000)]).toEqual([false, 10]);
    await cluster.recover();
    await cluster.advance(retryAfter);
    expect(await take(client)).toMatchObject({ ok: true, retryAfter: 0, remaining: 4 });
    await cluster.advance(30_000);
    expect(await client.kv.count({ prefix: '' })).toBe(0);
  });

  it('grants exactly its limit of 10,000 permits, in chunks that grow to 100 permits', async () => {
    const { cluster, client } = await open();
    const limiter = client.rateLimiter('r', { limit: 10_000, window: 10_000 });
    const decisions = await cluster.advanceUntil(times(10_050, () => limiter.take()));
    expect(decisions.filter(({ ok }) => ok)).toHaveLength(10_000);
    expect((await client.kv.list({ prefix: 'rateLimiter/' })).entries[0]?.version).toBeLessThan(125);
  });

  it.each([
    ['keeps its chunk size in the next window', 10_000, 100],
    ['reserves a single permit after an idle window', 20_000, 1],
  ])('%s', async (_title, pauseMs, chunk) => {
    const { cluster, client, other } = await open();
    const rate = { limit: 10_000, window: 10_000 };
    await client.rateLimiter('r', rate).take(1_000);
    await cluster.advance(pauseMs);
    await client.rateLimiter('r', rate).take();
    expect((await other.rateLimiter('r', rate).take()).remaining).toBe(10_000 - chunk - 1);
  });

  it('returns the remaining permits and the time until the window ends', async () => {
    const { cluster, client } = await open();
    const limiter = client.rateLimiter('r', { limit: 1_000, window: 10_000 });
    for (let taken = 1; taken <= 30; taken += 1) expect((await limiter.take()).remaining).toBe(1_000 - taken);
    expect(await limiter.take(971)).toMatchObject({ ok: false, remaining: 970 });
    await cluster.advance(4_000);
    expect((await limiter.take()).resetAfter).toBeCloseTo(10_000 - (cluster.now % 10_000), -2);
  });

  it('applies a lowered or raised limit at once, and does not count refused requests', async () => {
    const { client } = await open();
    const take = (limit: number, permits = 1) => client.rateLimiter('r', { limit, window: 10_000 }).take(permits);
    await take(1_000, 100);
    await take(1_000);
    expect(await take(50)).toMatchObject({ ok: false, remaining: 0 });
    expect(await take(200)).toMatchObject({ ok: true, remaining: 89 });
  });

  it('leaves the remaining permits to other clients when it refuses a request for too many', async () => {
    const { client, other } = await open();
    const take = async (one: Client, permits: number): Promise<boolean> =>
      (await one.rateLimiter('r', { limit: 100, window: 10_000 }).take(permits)).ok;
    expect([await take(client, 60), await take(other, 60), await take(client, 40)]).toEqual([true, false, true]);
  });

  it('times out during an outage instead of using permits reserved in an earlier time window', async () => {
    const { cluster, client } = await open();
    const limiter = client.rateLimiter('r', { limit: 1_000, window: 10_000 });
    await limiter.take(100);
    await limiter.take();
    cluster.isolate(client);
    expect((await limiter.take()).ok).toBe(true);
    await cluster.advance(10_000);
    expect(await errorOf(cluster, limiter.take())).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  });

  it('rejects invalid settings, and throws UNSUPPORTED if the server is etcd', async () => {
    const { cluster, client } = await open();
    expect(() => client.rateLimiter('r', { limit: 0, window: 1_000 })).toThrow(/limit must be a whole number from 1/);
    expect(() => client.rateLimiter('r', { limit: 1, window: 60 })).toThrow(/window must be a whole number from 100/);
    await expect(client.rateLimiter('r', { limit: 1, window: 1_000 }).take(2)).rejects.toThrow(/permits/);
    const etcd = await connectCustom(cluster, 'etcd', { wrapTransport: asEtcd });
    expect(() => etcd.rateLimiter('r', { limit: 1, window: 1_000 })).toThrow(/UNSUPPORTED/);
  });
});

describe('client.transact', () => {
  const numberOf = async (tx: Transaction, key: string): Promise<number> => Number((await tx.get(key))?.text() ?? 0);

  it('retries after a conflict, also on a key that was absent', async () => {
    const { cluster, client, other } = await startWithClients();
    await cluster.advanceUntil(
      times(6, (index) =>
        (index % 2 === 0 ? client : other).transact(async (tx) => tx.put('n', String((await numberOf(tx, 'n')) + 1))),
      ),
    );
    expect((await client.kv.get('n'))?.text()).toBe('6');
  });

  it('reads one snapshot and its own writes, and starts again if the snapshot is compacted', async () => {
    const { cluster, client, other } = await startWithClients();
    const seen: number[] = [];
    const run = async (tx: Transaction): Promise<unknown> => {
      await tx.get('a');
      const { revision } = await other.kv.add('b', 1);
      if (revision === (await other.kv.get('b'))?.createRevision) await other.kv.compact(revision);
      seen.push(await numberOf(tx, 'b'));
      return tx;
    };
    const ended = (await cluster.advanceUntil(client.transact(run))) as Transaction;
    expect(seen).toEqual([1]);
    expect(() => ended.put('late', '')).toThrow(/has ended/);
    const own = client.transact(
      async (tx) => (tx.put('a', '7'), tx.delete('b'), [await numberOf(tx, 'a'), await tx.get('b')]),
    );
    expect(await cluster.advanceUntil(own)).toEqual([7, null]);
  });

  it('writes nothing if the function throws or outlasts the timeout', async () => {
    const { cluster, client } = await startWithClients();
    expect(
      await errorOf(
        cluster,
        client.transact((tx) => (tx.put('k', ''), Promise.reject(new Error('no')))),
      ),
    ).toEqual(new Error('no'));
    const compacted = new QuorateError('COMPACTED');
    expect(
      await errorOf(
        cluster,
        client.transact(() => Promise.reject(compacted)),
      ),
    ).toBe(compacted);
    const endless = client.transact((tx) => (tx.put('k', ''), new Promise(() => undefined)));
    expect(await errorOf(cluster, endless)).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    expect(await client.kv.count('k')).toBe(0);
  });
});
