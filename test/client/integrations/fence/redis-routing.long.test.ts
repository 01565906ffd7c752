/** Tests which keys and cluster nodes `fencedRedis` uses, with the driver options that affect them. */
import { createClient, createClientPool, createCluster, createSentinel } from '@redis/client';
import { Cluster, Redis } from 'ioredis';
import { Cluster as OldCluster } from 'ioredis-5.8';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Claim, fencedRedis } from '../../../../client/integrations/fence/index.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { unheld } from './two-holders.ts';

const host = '127.0.0.1';
const claim = (token: number, name = '{n}'): Claim => ({ name, grant: unheld(token) });
const stale = { code: 'FENCED' };
const invalid = { code: 'INVALID_ARGUMENT' };

interface Options {
  readonly keyPrefix?: string | Buffer;
  readonly username?: string;
  readonly password?: string;
}

type Driver = Parameters<typeof fencedRedis>[0] & { get(key: string): Promise<unknown> };

async function connected<Client extends { connect(): Promise<unknown>; close(): unknown }>(
  client: Client,
): Promise<Client> {
  await client.connect();
  onTestFinished(async () => {
    await client.close();
  });
  return client;
}

describe.skipIf(!requireDatabase('redis'))('fencedRedis()', () => {
  const single = useDatabase('redis');
  const sentinel = useDatabase('redis sentinel');
  const shards = [useDatabase('redis cluster'), useDatabase('redis cluster')] as const;
  let servers: readonly [single: Redis, low: Redis, high: Redis];

  beforeAll(async () => {
    servers = [new Redis(single(), host), new Redis(shards[0](), host), new Redis(shards[1](), host)];
    const monitor = new Redis(sentinel(), host);
    await monitor.call('SENTINEL', 'MONITOR', 'main', host, single(), 1);
    monitor.disconnect();
    const [, low, high] = servers;
    await low.call('CLUSTER', 'DELSLOTSRANGE', 8192, 16_383);
    await high.call('CLUSTER', 'RESET', 'HARD');
    await high.call('CLUSTER', 'ADDSLOTSRANGE', 8192, 16_383);
    const busPort = /@(\d+)/.exec(String(await high.cluster('NODES')))?.[1] ?? '';
    await low.call('CLUSTER', 'MEET', host, shards[1](), busPort);
    for (const node of [low, high]) {
      await vi.waitUntil(
        async () => /state:ok\s+cluster_slots_assigned:16384/.test(await node.cluster('INFO')),
        60_000,
      );
    }
  });
  beforeEach(() => Promise.all(servers.map((server) => server.flushall())));
  afterAll(() => Promise.all(servers.map((server) => server.quit())));

  const storedKeys = async (): Promise<string[]> =>
    (await Promise.all(servers.map((server) => server.keys('*')))).flat().toSorted();
  const socket = (port: () => number): { host: string; port: number } => ({ host, port: port() });
  const drivers = {
    client: (options) => connected(createClient({ socket: socket(single), ...options })),
    pool: (options) => connected(createClientPool({ socket: socket(single), ...options })),
    'derived pool': async (options) =>
      (await connected(createClientPool({ socket: socket(single), ...options }))).withTypeMapping({}),
    sentinel: ({ keyPrefix = '', ...nodeClientOptions }) =>
      connected(createSentinel({ name: 'main', sentinelRootNodes: [socket(sentinel)], keyPrefix, nodeClientOptions })),
    cluster: ({ keyPrefix = '', ...defaults }) =>
      connected(createCluster({ rootNodes: [{ socket: socket(shards[0]) }], keyPrefix, defaults })),
  } satisfies Record<string, (options: Options) => Promise<Driver>>;

  // The hash tags {n} and {a} belong to different cluster nodes.
  describe.each([
    ['client', 'app:'],
    ['pool', 'app:'],
    ['derived pool', 'app:'],
    ['sentinel', 'app:'],
    ['cluster', 'app:'],
    ['cluster', '{a}:'],
  ] as const)('with a node-redis %s whose keyPrefix is %s', (kind, keyPrefix) => {
    const open: (options: Options) => Promise<Driver> = drivers[kind];

    it('stores the mark and the data under the prefix only', async () => {
      const redis = await open({ keyPrefix });
      await fencedRedis(redis, claim(2), [['SET', '{n}k', 'new']]);
      await expect(fencedRedis(redis, claim(1), [['SET', '{n}k', 'old']])).rejects.toMatchObject(stale);
      expect(await redis.get('{n}k')).toBe('new');
      const id = expect.stringContaining(`${keyPrefix}fence:{n}:call:`);
      expect(await storedKeys()).toEqual([`${keyPrefix}fence:{n}`, id, `${keyPrefix}{n}k`]);
    });

    it('accepts a binary prefix', async () => {
      const redis = await open({ keyPrefix: Buffer.from(`${keyPrefix}\xff`, 'latin1') });
      await fencedRedis(redis, claim(1), [['SET', '{n}k', 'v']]);
      expect(await redis.get('{n}k')).toBe('v');
    });

    it('rejects a command whose second key would lack the prefix', async () => {
      const both = fencedRedis(await open({ keyPrefix }), claim(1), [['MSET', '{n}k', '1', '{n}l', '2']]);
      await expect(both).rejects.toMatchObject(invalid);
      expect(await storedKeys()).toEqual([]);
    });

    it.each(['{n}', 'untagged', '{}{n}'])('shares the fence %s with holders that ignore the prefix', async (name) => {
      // A client without a prefix stores the unprefixed mark.
      const [released, redis] = [await open({}), await open({ keyPrefix })];
      await fencedRedis(released, claim(2, name), []);
      await expect(fencedRedis(redis, claim(1, name), [])).rejects.toMatchObject(stale);
      await fencedRedis(redis, claim(2, name), []);
      await fencedRedis(redis, claim(3, name), []);
      expect(await redis.get(`fence:${name}`)).toBe('3');
      await expect(fencedRedis(released, claim(2, name), [])).rejects.toMatchObject(stale);
      await fencedRedis(released, claim(4, name), []);
      await expect(fencedRedis(redis, claim(3, name), [])).rejects.toMatchObject(stale);
    });

    it.each([
      ['SET', 'GET'],
      ['RPUSH', 'LPOP'],
    ])('ignores an unprefixed key that %s has filled with other data', async (write, read) => {
      const plain = await open({});
      await fencedRedis(plain, claim(1, '{n}other'), [[write, 'fence:{n}', 'text']]);
      await fencedRedis(await open({ keyPrefix }), claim(1), []);
      expect(await fencedRedis(plain, claim(1, '{n}other'), [[read, 'fence:{n}']])).toEqual(['text']);
    });

    it('works for a user whose ACL allows only keys under the prefix', async () => {
      const rules = ['reset', 'on', '>secret', '+@all', `~${keyPrefix}*`];
      await Promise.all(servers.map((server) => server.call('ACL', 'SETUSER', 'tenant', ...rules)));
      const redis = await open({ keyPrefix, username: 'tenant', password: 'secret' });
      expect(await fencedRedis(redis, claim(2), [['INCR', '{n}k']])).toEqual([1]);
      await expect(fencedRedis(redis, claim(1), [])).rejects.toMatchObject(stale);
      expect(await servers[0].call('ACL', 'LOG')).toEqual([]);
    });
  });

  it('shares a fence between ioredis and node-redis clients with the same keyPrefix', async () => {
    const ioredis = new Redis({ ...socket(single), keyPrefix: 'app:' });
    onTestFinished(() => ioredis.disconnect());
    await fencedRedis(ioredis, claim(2), []);
    await expect(fencedRedis(await drivers.client({ keyPrefix: 'app:' }), claim(1), [])).rejects.toMatchObject(stale);
    await fencedRedis(await drivers.client({ keyPrefix: 'other:' }), claim(1), []);
  });

  it('runs no command while resharding has moved only the unprefixed mark', async () => {
    const [, low, high] = servers;
    const redis = await drivers.cluster({ keyPrefix: 'app:' });
    await fencedRedis(redis, claim(1), [['SET', '{n}k', 'kept']]);
    await fencedRedis(await drivers.cluster({}), claim(2), []);
    const slot = await low.cluster('KEYSLOT', '{n}');
    onTestFinished(async () => {
      for (const node of [low, high]) await node.cluster('SETSLOT', slot, 'STABLE');
    });
    await high.cluster('SETSLOT', slot, 'IMPORTING', await low.cluster('MYID'));
    await low.cluster('SETSLOT', slot, 'MIGRATING', await high.cluster('MYID'));
    await low.call('MIGRATE', host, shards[1](), 'fence:{n}', 0, 60_000);
    await expect(fencedRedis(redis, claim(1), [['SET', '{n}k', 'stale']])).rejects.toThrow('TRYAGAIN');
    await expect(fencedRedis(redis, claim(1), [])).rejects.toThrow('non local key');
    expect(await low.get('app:{n}k')).toBe('kept');
  });

  describe.each([
    { release: '5.8', Client: OldCluster as unknown as typeof Cluster },
    { release: '6', Client: Cluster },
  ])('on a cluster with the auto-pipelining of ioredis $release', ({ Client }) => {
    const open = async (keyPrefix = ''): Promise<Cluster> => {
      const redis = new Client([socket(shards[0])], { enableAutoPipelining: true, keyPrefix, lazyConnect: true });
      onTestFinished(() => redis.disconnect());
      await redis.connect();
      return redis;
    };

    it.each(['', 'app:', '{a}:'])(
      'runs in order with other commands on each node, with the keyPrefix "%s"',
      async (keyPrefix) => {
        const redis = await open(keyPrefix);
        const calls = ['{n}', '{a}'].flatMap((key) => [
          redis.incr(key),
          fencedRedis(redis, claim(1, key), [['INCR', key]]),
          redis.incr(key),
        ]);
        expect(await Promise.all(calls)).toEqual([1, [2], 3, 1, [2], 3]);
      },
    );

    it('rejects keys with different hash tags', async () => {
      await expect(fencedRedis(await open(), claim(1), [['INCR', '{a}']])).rejects.toMatchObject(invalid);
    });
  });
});
