/** Tests fencing against Redis with both drivers. CI runs 30 seeds; QUORATE_FENCE_SEEDS=500 is the full run. */
import { createClient, createCluster } from '@redis/client';
import { Cluster, Redis } from 'ioredis';
import { Redis as OldRedis } from 'ioredis-5.8';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  type Claim,
  fencedRedis,
  type RedisClient,
  type RedisCommand,
} from '../../../../client/integrations/fence/index.ts';
import { QuorateError } from '../../../../client/index.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { testNoLostUpdates, type Register, unheld } from './two-holders.ts';

let opened = 0;

async function openRegister(redis: RedisClient): Promise<Register & { readonly name: string }> {
  opened += 1;
  const name = `register-${opened}`;
  const claim = (token: number): Claim => ({ name, grant: unheld(token) });
  return {
    name,
    claimAndRead: async (token) => Number((await fencedRedis(redis, claim(token), [['GET', name]]))[0] ?? 0),
    readUnclaimed: async () => Number((await plainly(redis, ['GET', name])) ?? 0),
    write: async (token, value) => {
      await fencedRedis(redis, claim(token), [['SET', name, String(value)]]);
    },
  };
}

function plainly(redis: RedisClient, [command = '', ...args]: readonly string[]): Promise<unknown> {
  return 'call' in redis ? redis.call(command, ...args) : redis.sendCommand([command, ...args]);
}

describe.skipIf(!requireDatabase('redis'))('a Redis write guarded by a fencing token', () => {
  const port = useDatabase('redis');

  describe.each(['ioredis', 'ioredis with a prefix', 'redis'])('with the driver %s', (driver) => {
    let redis: RedisClient;
    let close: () => unknown;

    beforeAll(async () => {
      if (driver === 'redis') {
        const client = createClient({ socket: { host: '127.0.0.1', port: port() } });
        await client.connect();
        redis = client;
        close = () => client.close();
      } else {
        const keyPrefix = driver === 'ioredis' ? '' : 'app:';
        const client = new Redis({ host: '127.0.0.1', port: port(), keyPrefix, maxRetriesPerRequest: 0 });
        redis = client;
        close = () => client.quit();
      }
    });
    afterAll(() => close());

    testNoLostUpdates(() => openRegister(redis));

    it('accepts an equal or higher token, and rejects a lower one without writing', async () => {
      const register = await openRegister(redis);
      await register.write(7, 1);
      await register.write(7, 2);
      await register.write(9, 3);
      const late = await register.write(8, 100).catch((error: unknown) => error);
      expect(late).toMatchObject({ code: 'FENCED', outcome: 'notApplied', retryable: false });
      expect(await register.readUnclaimed()).toBe(3);
    });

    it('compares tokens near Number.MAX_SAFE_INTEGER exactly', async () => {
      const register = await openRegister(redis);
      await register.write(Number.MAX_SAFE_INTEGER, 1);
      const late = register.write(Number.MAX_SAFE_INTEGER - 1, 2);
      await expect(late).rejects.toMatchObject({
        code: 'FENCED',
        detail: expect.stringContaining(`a higher token, ${Number.MAX_SAFE_INTEGER}.`),
      });
      await register.write(Number.MAX_SAFE_INTEGER, 3);
    });

    it('runs the commands in order, and returns the reply of each', async () => {
      const { name } = await openRegister(redis);
      const commands = [
        ['HSET', `${name}-h`, 'a', '1', 'b', '2'],
        ['HGET', `${name}-h`, 'none'],
        ['INCR', name],
        ['RPUSH', `${name}-l`, 'x', 'y'],
        ['LRANGE', `${name}-l`, '0', '-1'],
      ] as const;
      const replies = await fencedRedis(redis, { name, grant: unheld(1) }, commands);
      expect(replies).toEqual([2, null, 1, 2, ['x', 'y']]);
      expect(await plainly(redis, ['GET', name])).toBe('1');
      expect(await plainly(redis, ['GET', `fence:${name}`])).toBe('1');
    });

    it('rejects with OUTCOME_UNKNOWN when a command in the script fails', async () => {
      const { name } = await openRegister(redis);
      const failing = fencedRedis(redis, { name, grant: unheld(1) }, [
        ['SET', name, 'text'],
        ['INCR', name],
      ]);
      await expect(failing).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
      await expect(failing).rejects.toThrow('not an integer');
      expect(await plainly(redis, ['GET', name])).toBe('text');
    });

    it.each([1, 2])('runs a resent call once, and rejects with OUTCOME_UNKNOWN if the mark is %d', async (mark) => {
      const register = await openRegister(redis);
      const { name } = register;
      const resending = {
        async call(...words: readonly (string | Buffer)[]): Promise<unknown> {
          await plainly(redis, words.map(String));
          await register.claimAndRead(mark);
          return plainly(redis, words.map(String));
        },
      };
      const repeated = fencedRedis(resending, { name, grant: unheld(1) }, [['INCR', name]]);
      await expect(repeated).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
      expect(await register.readUnclaimed()).toBe(1);
    });

    it('sends nothing after the lock is lost', async () => {
      const register = await openRegister(redis);
      const grant = {
        token: 1,
        assertHeld: () => {
          throw new QuorateError('GRANT_LOST');
        },
      };
      const late = fencedRedis(redis, { name: register.name, grant }, [['SET', register.name, '5']]);
      await expect(late).rejects.toMatchObject({ code: 'GRANT_LOST', outcome: 'notApplied' });
      expect(await register.readUnclaimed()).toBe(0);
    });
  });
});

describe.skipIf(!requireDatabase('redis'))('a fenced Redis write with the keyPrefix option of ioredis', () => {
  const port = useDatabase('redis');
  const clients: Redis[] = [];
  const open = (Driver: typeof Redis, keyPrefix = ''): Redis => {
    const client = new Driver({ host: '127.0.0.1', port: port(), keyPrefix });
    clients.push(client);
    return client;
  };
  afterAll(() => Promise.all(clients.map((client) => client.quit())));
  const claim: Claim = { name: 'n', grant: unheld(1) };

  it.each([
    { release: '5.8', Driver: OldRedis as unknown as typeof Redis },
    { release: '6', Driver: Redis },
  ])("prefixes the token's key and every command's key in ioredis $release", async ({ Driver }) => {
    const plain = open(Redis);
    await plain.flushall();
    await fencedRedis(open(Driver, 'app:'), claim, [
      ['SET', 'a', '1'],
      ['RPUSH', 'b', 'x', 'y'],
    ]);
    expect((await plain.keys('*')).toSorted()).toEqual([
      'app:a',
      'app:b',
      'app:fence:n',
      expect.stringMatching(/^app:fence:n:call:/),
    ]);
    const [id = ''] = await plain.keys('app:fence:n:*');
    expect(await plain.pttl(id)).toBeGreaterThan(200_000);
  });

  it.each<{ command: RedisCommand }>([
    { command: ['RENAME', 'a', 'c'] },
    { command: ['MSET', 'c', '1', 'd', '2'] },
    { command: ['DEL', 'a', 'b'] },
  ])('rejects the multi-key command $command, whose other keys would not be prefixed', async ({ command }) => {
    const plain = open(Redis);
    await plain.flushall();
    await plain.set('app:a', '1');
    const refused = fencedRedis(open(Redis, 'app:'), claim, [['SET', 'first', '1'], command]);
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
    expect(await plain.keys('*')).toEqual(['app:a']);
    await plain.set('a', '1');
    await fencedRedis(plain, claim, [command]);
  });
});

describe.skipIf(!requireDatabase('redis'))('fencedRedis() size limits', () => {
  const port = useDatabase('redis');
  const members = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => String(at));

  it('allow 7,997 arguments per command (the Lua stack limit), and nearly 100,000 per call', async () => {
    const redis = new Redis({ host: '127.0.0.1', port: port() });
    const client = createClient({ socket: { host: '127.0.0.1', port: port() } });
    await client.connect();
    const most = ['SADD', 's', ...members(7_997)] as const;
    const all = [...Array.from({ length: 12 }, () => most), ['SADD', 's', ...members(3_900)] as const];
    for (const each of [redis, client]) {
      const replies = await fencedRedis(each, { name: 'n', grant: unheld(1) }, all);
      expect(replies).toHaveLength(13);
    }
    expect(await redis.scard('s')).toBe(7_997);
    await redis.quit();
    await client.close();
  });
});

describe.skipIf(!requireDatabase('redis cluster'))('fencedRedis() on Redis Cluster', () => {
  const port = useDatabase('redis cluster');

  it.each(['ioredis', 'redis'])(
    'requires one hash tag for the resource name and all keys, with the driver %s',
    async (driver) => {
      const url = `redis://127.0.0.1:${port()}`;
      const redis = driver === 'redis' ? createCluster({ rootNodes: [{ url }] }) : new Cluster([url]);
      if (!(redis instanceof Cluster)) await redis.connect();
      const claim = (name: string, token: number): Claim => ({ name, grant: unheld(token) });
      const name = `{${driver}}`;
      expect(
        await fencedRedis(redis, claim(name, 2), [
          ['SET', `${name}:a`, '1'],
          ['GET', `${name}:a`],
        ]),
      ).toEqual(['OK', '1']);
      await expect(fencedRedis(redis, claim(name, 1), [])).rejects.toMatchObject({ code: 'FENCED' });
      const scattered = fencedRedis(redis, claim(name, 3), [['SET', 'elsewhere', '1']]);
      await expect(scattered).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'notApplied' });
      await fencedRedis(redis, claim(name, 2), []);
      // The key's hash tag is the whole mark, so both are in one slot.
      expect(await fencedRedis(redis, claim(driver, 1), [['INCR', `{fence:${driver}}:a`]])).toEqual([1]);
      await (redis instanceof Cluster ? redis.quit() : redis.close());
    },
  );
});
