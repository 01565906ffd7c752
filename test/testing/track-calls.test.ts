/** Tests `trackCalls` with real dependencies. */
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createFences, fenced } from '../../client/integrations/fence/index.js';
import { explore, type InstanceMain, type TestCluster, trackCalls } from '../../testing/index.js';
import { startCluster } from '../client/fixture.js';
import { requireDatabase, useDatabase } from '../client/integrations/fence/databases.js';
import { openPool } from '../client/integrations/fence/postgres-register.js';

const OPTIONS = { members: 1, virtualGlobals: true } as const;
const finish = (cluster: TestCluster, name: string, main: InstanceMain) =>
  cluster.advanceUntil(new Promise((done) => cluster.spawn(name, async (...args) => done(await main(...args)))), {
    timeLimit: 300_000,
  });

class Store {
  readonly #items: unknown[] = [];
  get size() {
    return this.#items.length;
  }
  async add(item: unknown, realMs = 1) {
    await sleep(realMs);
    return this.#items.push(item);
  }
  has(item: unknown) {
    return this.#items.includes(item);
  }
  /** Returns a query builder, which starts when it is awaited. */
  lazyAdd(item: unknown): PromiseLike<number> {
    // oxlint-disable-next-line unicorn/no-thenable -- Query builders are thenables.
    return { then: (...args) => this.add(item).then(...args) };
  }
  batch() {
    return { add: (item: unknown) => this.add(item) };
  }
  fail() {
    return Promise.reject(new Error('refused'));
  }
  withCallback(callback: () => void) {
    callback();
  }
}

describe('a dependency from trackCalls', () => {
  it('keeps its behavior, and delivers concurrent results in call order', async () => {
    const cluster = await startCluster(OPTIONS);
    const real = new Store();
    const store = trackCalls(cluster, real);
    const order: number[] = [];
    await finish(cluster, 'a', async () => {
      await Promise.all([30, 1].map((realMs) => store.add(store, realMs).then(() => order.push(realMs))));
      order.push(await store.lazyAdd('x'), await store.add.bind(store)('y'));
    });
    expect(order).toEqual([30, 1, 3, 4]);
    expect([store.size, store.has('x'), real.has(real), store instanceof Store]).toEqual([4, true, true, true]);
    await expect(store.fail()).rejects.toThrow('refused');
  });

  it('stops a polling instance during a pause and after a kill, also without virtual globals', async () => {
    const cluster = await startCluster();
    const store = new Store();
    const closed: unknown[] = [];
    cluster.spawn('a', async () => {
      const own = trackCalls(cluster, store, { close: (dependency) => closed.push(dependency) });
      for (;;) await own.add('');
    });
    for (const fault of ['pause', 'kill'] as const) {
      const before = store.size;
      await cluster.advance(50);
      cluster[fault]('a');
      const { size } = store;
      await cluster.advance(1_000);
      expect([size > before, store.size]).toEqual([true, size]);
      cluster.resume('a');
    }
    expect(closed).toEqual([store]);
  });

  it('keeps the arguments, the order and the chains of postponed calls', async () => {
    const replay = [{ kind: 'pauseClient', targets: ['a'], duration: 5_000, at: 0, step: 1 }] as const;
    await explore({ ...OPTIONS, seeds: 1, replay }, async (cluster) => {
      const [store, send] = [
        trackCalls(cluster, new Store()),
        trackCalls(cluster, async (ids: number[]) => ids.join()),
      ];
      const results = await finish(cluster, 'a', () => {
        const ids = [1, 2];
        const calls = [send(ids), store.batch().add('x'), store.add('y')];
        ids.length = 0;
        return Promise.all(calls);
      });
      expect([results, cluster.now > 5_000]).toEqual([['1,2', 1, 2], true]);
    });
  });

  it('has a fault point before each of two concurrent calls', async () => {
    const { faultPoints } = await explore({ ...OPTIONS, seeds: 1, faults: ['pauseClient'] }, (cluster) => {
      const store = trackCalls(cluster, new Store());
      return finish(cluster, 'a', () => Promise.all([store.add('x'), store.add('y')]));
    });
    expect(faultPoints?.reached).toBe(4);
  });

  it('calls no listener of a killed instance, and discards only the connections that it still held', async () => {
    const cluster = await startCluster();
    const seen: string[] = [];
    const real = Object.assign(new EventEmitter(), {
      connect: async (name: string) => ({ release() {}, destroy: () => seen.push(name) }),
      releaseConnection(_connection: unknown) {},
    });
    const pool = trackCalls(cluster, real);
    await finish(cluster, 'a', async () => {
      const listener = (text: string) => seen.push(text);
      pool.on('message', listener).on('message', listener).off('message', listener);
      (await pool.connect('released')).release();
      pool.releaseConnection(await pool.connect('returned'));
      await pool.connect('held');
    });
    real.emit('message', 'before');
    cluster.kill('a');
    real.emit('message', 'after');
    expect(seen).toEqual(['before', 'held']);
  });

  it('has fault points at fetch and at the body of its response', async () => {
    const server = createServer((request, response) => response.end(JSON.stringify(request.url))).listen(
      0,
      '127.0.0.1',
    );
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/x`;
    const { faultPoints } = await explore({ ...OPTIONS, seeds: 12 }, async (cluster) => {
      const get = trackCalls(cluster, fetch);
      expect(await finish(cluster, 'a', async () => (await get(url)).json())).toBe('/x');
    });
    expect(faultPoints).toEqual({ reached: 4, tried: 4 });
  });

  it('causes a warning for a call with a callback', async () => {
    const { warnings } = await explore({ ...OPTIONS, seeds: 1, faults: [] }, (cluster) =>
      finish(cluster, 'a', () => trackCalls(cluster, new Store()).withCallback(() => undefined)),
    );
    expect(warnings).toEqual([expect.stringMatching(/"withCallback" .* callback at \S*track-calls.test.ts:\d+/)]);
  });

  it.each([
    ['needs an object or a function', 'pool', {}],
    ['got a promise', Promise.resolve({}), {}],
    ['frozen object', Object.freeze({}), {}],
    ['close must be a function', {}, { close: true }],
    ['onKill', {}, { onKill: true }],
  ])('is refused for bad input: %s', async (message, dependency, options) => {
    const cluster = await startCluster();
    expect(() => trackCalls(cluster, dependency as object, options as object)).toThrow(message);
  });
});

describe.skipIf(!requireDatabase('postgres'))('a PostgreSQL pool from trackCalls', () => {
  const port = useDatabase('postgres');
  const open = async () => {
    const pool = openPool(port());
    onTestFinished(() => pool.end());
    await pool.query('DROP TABLE IF EXISTS stock; CREATE TABLE stock AS SELECT 0 AS count, 0 AS added');
    return pool;
  };

  it.each([
    ['pauseClient', 11],
    ['killClient', 10],
  ] as const)('lets a query wait for the row lock of an instance after %s', async (kind, count) => {
    const pool = await open();
    const replay = [{ kind, targets: ['a'], duration: 8_000, at: 500 }];
    await explore({ ...OPTIONS, seeds: 1, replay }, async (cluster) => {
      const db = trackCalls(cluster, pool);
      cluster.spawn('a', async () => {
        const connection = await db.connect();
        await connection.query('BEGIN; UPDATE stock SET count = count + 1');
        await sleep(600);
        await connection.query('COMMIT');
      });
      await cluster.advance(400);
      const updated = await finish(cluster, 'b', () => db.query('UPDATE stock SET count = count + 10 RETURNING count'));
      expect(updated).toMatchObject({ rows: [{ count }] });
    });
    expect(pool.idleCount).toBe(pool.totalCount);
  });

  it('loses no update in a fenced transaction', async () => {
    const pool = await open();
    await createFences(pool);
    const { locksLost } = await explore({ ...OPTIONS, seeds: 8 }, async (cluster) => {
      const db = trackCalls(cluster, pool);
      await db.query('TRUNCATE fences');
      const restock: InstanceMain = (client) =>
        client
          .mutex('m')
          .run((grant) =>
            fenced(db, { name: 'm', grant }, async (tx) => {
              const { rows } = await tx.query('SELECT count FROM stock');
              await tx.query('UPDATE stock SET count = $1, added = added + 1', [rows[0].count + 1]);
            }),
          )
          .catch((error) => expect(error.name).toBe('QuorateError'));
      await Promise.all(['a', 'b'].map((name) => finish(cluster, name, restock)));
    });
    const { rows } = await pool.query('SELECT count = added AND added > 0 AS ok FROM stock');
    expect([rows, locksLost > 0]).toEqual([[{ ok: true }], true]);
  }, 120_000);
});

describe.skipIf(!requireDatabase('redis'))('a Redis client from trackCalls', () => {
  const port = useDatabase('redis');

  it('postpones no synchronous call of a transaction builder', async () => {
    const real = new Redis({ host: '127.0.0.1', port: port() });
    onTestFinished(() => real.disconnect());
    const { faultPoints } = await explore({ ...OPTIONS, seeds: 12 }, async (cluster) => {
      const redis = trackCalls(cluster, real);
      await finish(cluster, 'a', () => Promise.all([redis.get('x'), redis.multi().incr('x').incr('y').exec()]));
      expect(await redis.get('x')).toBe(await redis.get('y'));
    });
    expect(faultPoints).toEqual({ reached: 3, tried: 3 });
  });
});
