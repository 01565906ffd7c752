import { describe, expect, it } from 'vitest';
import { add, append, cmp, put } from '../../../client/index.ts';
import { asEtcd } from '../etcd-transport.ts';
import { errorOf, startWithClients } from '../fixture.ts';
import { connectCustom } from '../fixture-internals.ts';
import { SdkCluster, SLOW_TICKS } from '../sdk-cluster.ts';

describe.each(['Quorate', 'etcd'])('kv.add (atomic increment) on %s', (server) => {
  const open = async () => {
    const { cluster } = await startWithClients();
    return {
      cluster,
      client: await connectCustom(cluster, 'writer', {
        namespace: 'app/',
        ...(server === 'etcd' && { wrapTransport: asEtcd }),
      }),
    };
  };

  it('returns a distinct value to each concurrent caller, and stops at `min`', async () => {
    const { cluster, client } = await open();
    const results = await cluster.advanceUntil(
      Promise.all([1, 2, 3, 4].map(() => client.kv.add('n', -1, { min: -3 }))),
    );
    expect(results.map(({ ok, value }) => [ok, value])).toEqual([
      [true, -1],
      [true, -2],
      [true, -3],
      [false, -3],
    ]);
  });

  it.each([
    ['1.0', 1, {}, 'NOT_AN_INTEGER'],
    [String(Number.MAX_SAFE_INTEGER), 1, {}, 'INTEGER_OVERFLOW'],
    ['1', 0.5, {}, 'INVALID_ARGUMENT'],
    ['1', 1, { min: 2, max: 1 }, 'INVALID_ARGUMENT'],
    ['1', 1, { max: 5, lease: 'x' }, 'INVALID_ARGUMENT'],
  ])(
    'rejects an invalid addition: stored value %s, delta %d and options %o fail with %s',
    async (value, delta, options, code) => {
      const { cluster, client } = await open();
      await client.kv.put('n', value);
      expect(await errorOf(cluster, client.kv.add('n', delta, options))).toMatchObject({ code, outcome: 'notApplied' });
      expect((await client.kv.get('n'))?.text()).toBe(value);
    },
  );
});

describe('a transaction', () => {
  it('atomically increments a counter and creates a sequentially numbered key', async () => {
    const { cluster, client } = await startWithClients();
    const sell = client
      .txn()
      .if(cmp({ prefix: 'orders/' }).count.lessThan(5))
      .then(add('sold', 1, { max: 1 }), append('orders/', 'lamp'));
    const { results } = await sell.commit();
    expect(results).toMatchObject([{ value: 1 }, { key: expect.stringMatching(/^orders\/\d{16}-000001$/) }]);
    expect(await errorOf(cluster, sell.commit())).toMatchObject({ code: 'OUT_OF_BOUNDS', outcome: 'notApplied' });
    const countIs = (count: number) =>
      client
        .txn()
        .if(cmp({ start: 'orders/', end: 'p' }).count.equals(count))
        .commit();
    expect([(await countIs(0)).ok, (await countIs(1)).ok]).toEqual([false, true]);
    expect(await errorOf(cluster, countIs(100_001))).toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it('that uses a Quorate extension (add, append, key count comparison) fails locally with UNSUPPORTED on etcd', async () => {
    const { cluster } = await startWithClients();
    const client = await connectCustom(cluster, 'etcd', { wrapTransport: asEtcd });
    const { sent } = client.stats();
    const calls = [
      () => client.kv.append('p/', '', { ttl: 5_000 }),
      () => client.txn().else(add('n', 1)).commit(),
      () =>
        client
          .txn()
          .if(cmp({ prefix: 'p/' }).count.equals(1))
          .then(put('k', ''))
          .commit(),
    ];
    for (const call of calls) expect(await errorOf(cluster, call())).toMatchObject({ code: 'UNSUPPORTED' });
    expect(client.stats().sent).toBe(sent);
  });
});

it('kv.add and kv.append work in a new cluster while a member is down', async () => {
  const cluster = new SdkCluster(3, SLOW_TICKS);
  await cluster.startAll();
  const other = await cluster.connect();
  const { revision } = await cluster.run(other.kv.put('k', ''));
  const follower = cluster.nodes.ids.find((id) => cluster.nodes.member(id).node.core.role !== 'leader') ?? 0n;
  cluster.crash(follower);
  expect(await cluster.run(other.kv.add('n', 2))).toEqual({ ok: true, value: 2, revision: revision + 1 });
  expect(await cluster.run(other.kv.append('p/', ''))).toMatchObject({ revision: revision + 2 });
});
