/** Tests `trackCalls` with real servers. A slow machine can change the runs, so they are not in the gate. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createFences, fenced } from '../../../client/integrations/fence/index.ts';
import { explore, type InstanceMain, trackCalls } from '../../../testing/index.ts';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.ts';
import { openPool } from '../../client/integrations/fence/postgres-register.ts';
import { finish, OPTIONS } from '../instance-fixture.ts';

it('has fault points at fetch and at the body of its response', async () => {
  const server = createServer((request, response) => response.end(JSON.stringify(request.url))).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/x`;
  const { faultPoints } = await explore({ ...OPTIONS, seeds: 12 }, async (cluster) => {
    const get = trackCalls(cluster, fetch);
    expect(await finish(cluster, 'a', async () => (await get(url)).json())).toBe('/x');
  });
  expect(faultPoints).toEqual({ reached: 4, tried: 4 });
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
