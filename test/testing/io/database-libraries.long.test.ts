/** Tests `trackCalls` around real database libraries. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { explore, type TestCluster, trackCalls } from '../../../testing/index.ts';
import { startCluster } from '../../client/fixture.ts';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.ts';
import { openPool } from '../../client/integrations/fence/postgres-register.ts';
import { FaultProxy } from '../../harness/fault-proxy.ts';
import { needs } from '../../harness/requirements.ts';
import { runs } from '../../harness/seed.ts';
import { loadLibrary } from '../installed-libraries.ts';
import { failureOf, finish, OPTIONS } from '../instance-fixture.ts';

type Operation = (db: object, number?: number, pause?: () => Promise<unknown>) => Promise<number>;
type Library = { db: object; close: () => unknown } & Record<'read' | 'write' | 'increment', Operation>;

const require = createRequire(import.meta.url);
const libraries: Record<
  string,
  (load: unknown, config: object) => Promise<Library>
> = require('./database-libraries.cjs');

describe.skipIf(!requireDatabase('postgres', 'redis'))('trackCalls', () => {
  const ports = { postgres: useDatabase('postgres'), redis: useDatabase('redis') };

  describe.each(Object.entries(libraries))('around %s', (name, create) => {
    const port = name === 'ioredis' ? ports.redis : ports.postgres;
    const open = (at: number, max: number) =>
      create(loadLibrary, {
        host: '127.0.0.1',
        port: at,
        user: 'postgres',
        database: 'postgres',
        max,
      });

    async function reset() {
      if (name === 'ioredis') {
        const redis = new Redis({ host: '127.0.0.1', port: port() });
        return redis.flushall().finally(() => redis.disconnect());
      }
      const pool = openPool(port());
      const table = 'CREATE TABLE items AS SELECT id, 0 AS count FROM generate_series(1, 3) AS id';
      await pool.query(`DROP TABLE IF EXISTS items; ${table}`);
      return pool.end();
    }

    async function started() {
      await reset();
      const library = await open(port(), 5);
      onTestFinished(async () => {
        await library.close();
      });
      return library;
    }

    /** Returns the results of a program, and the bytes that the database has received. */
    async function observe(program: readonly (readonly [number, number])[], isTracked: boolean) {
      await reset();
      let sent = '';
      const tapOf = () => ({ toMember: (bytes: Buffer) => void (sent += bytes.toString('latin1')), toClient() {} });
      const proxy = await FaultProxy.start(`127.0.0.1:${port()}`, { tapOf });
      const { db, close, ...operations } = await open(Number(proxy.endpoint.split(':')[1]), 1);
      const list = Object.values(operations);
      const run = async (target: object) => {
        const results: unknown[] = [];
        for (const [index, number] of program) {
          const result = (async () => list[index % list.length]?.(target, number, () => sleep(1)))();
          results.push(await result.catch((error: Error) => `error: ${error.message}`));
        }
        return JSON.stringify(results);
      };
      const cluster = await startCluster(OPTIONS);
      const results = await (isTracked ? finish(cluster, 'a', () => run(trackCalls(cluster, db))) : run(db));
      // Knex numbers its savepoints across all connections, and a message starts with its length.
      const statements = sent.replaceAll(/.((?:RELEASE )?SAVEPOINT trx)\d+/gs, '$1');
      await cluster.close();
      await close();
      await proxy.refuse();
      return { results, statements };
    }

    it('changes neither the statements nor the results', async () => {
      const each = Array.from({ length: 20 }, (_, index): [number, number] => [index, index % 3]);
      const programs = fc.array(fc.tuple(fc.nat(100), fc.nat(3)), { minLength: 1, maxLength: 10 });
      await fc.assert(
        fc.property(programs, async (program) => {
          const plain = await observe(program, false);
          expect(plain.results).not.toMatch(/is not a function|Cannot read/);
          expect(await observe(program, true)).toEqual(plain);
        }),
        { numRuns: runs({ always: 8, nightly: 100 }), examples: [[each]], endOnFailure: true },
      );
    });

    it('lets explore find a lost update, and names its place in the application', async () => {
      const { db: real, read, write } = await started();
      const { message } = await failureOf({ ...OPTIONS, seeds: 20 }, async (cluster) => {
        const db = trackCalls(cluster, real);
        let writes = 0;
        await write(db, 0);
        const restock = async () => {
          await write(db, (await read(db)) + 1);
          writes += 1;
        };
        await Promise.all(
          ['a', 'b'].map((one) => finish(cluster, one, ({ locks }) => locks.request('m', restock).catch(() => 0))),
        );
        assert((await read(db)) >= writes, 'lost update');
      });
      expect(message).toMatch(/lost update[^]*the call at test\/testing\/io\/database-libraries.cjs:\d+ < /);
    });

    const hasTransactions = needs('a library with SQL transactions', name !== 'ioredis');

    it.runIf(hasTransactions)('runs a transaction in virtual time, and rolls it back at a kill', async () => {
      const { db: real, read, increment } = await started();
      const cluster = await startCluster(OPTIONS);
      const db = trackCalls(cluster, real);
      const add = () => increment(db, 0, () => sleep(60_000));
      await finish(cluster, 'a', add);
      cluster.spawn('b', add);
      await cluster.advance(1_000);
      cluster.kill('b');
      await finish(cluster, 'c', add);
      expect([await read(db), cluster.now > 120_000]).toEqual([2, true]);
    });

    it.runIf(hasTransactions)('leaves no transaction open after kills and failed calls', async () => {
      const { db: real, read, write, increment } = await started();
      const scenario = async (cluster: TestCluster) => {
        const db = trackCalls(cluster, real);
        await write(db, 0);
        const add = () =>
          increment(db, 0, () => sleep(100)).then(
            () => 1,
            (error) => (assert.match(String(error), /simulated/), 0),
          );
        const added = Number(await finish(cluster, 'a', add));
        assert((await read(db)) >= added);
      };
      const options = { ...OPTIONS, seeds: 16, faults: ['killClient'], callFailures: true } as const;
      const { warnings, faults, failedCalls = 0 } = await explore(options, scenario);
      expect([warnings, faults.killClient > 0, failedCalls > 0]).toEqual([[], true, true]);
    });
  });

  it('lets a Knex service pass whose pool is wrapped', async () => {
    const pool = openPool(ports.postgres());
    onTestFinished(() => pool.end());
    const { default: knex } = await loadLibrary('knex');
    await explore({ ...OPTIONS, seeds: 1, faults: [] }, async (cluster) => {
      const tracked = trackCalls(cluster, pool);
      let count = 0;
      cluster.spawn('a', async () => {
        for (; count < 20; count += 1) await knex({ client: 'pg' }).raw('SELECT pg_sleep(0.01)').connection(tracked);
      });
      await cluster.advance(200);
      expect(count).toBe(20);
    });
  });
});
