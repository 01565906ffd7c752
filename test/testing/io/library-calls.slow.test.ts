/** Tests `explore` on the calls that a library, such as `fenced`, makes on a tracked dependency. */
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { runInThisContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { type Grant, isLockLost } from '../../../client/index.ts';
import { fenced, type SqlPool } from '../../../client/integrations/fence/index.ts';
import type { PgPool } from '../../../client/integrations/fence/postgres.ts';
import { explore, trackCalls } from '../../../testing/index.ts';
import { startCluster } from '../../client/fixture.ts';
import { finish, OPTIONS } from '../instance-fixture.ts';

const guide = readFileSync(new URL('../../../docs/guides/testing.md', import.meta.url), 'utf8');
const assertAsInGuide = runInThisContext(
  `(assert, isLockLost) => (error) => { ${/assert\(isLockLost.*/.exec(guide)?.[0] ?? 'throw error'} }`,
)(assert, isLockLost);

const library = (source: string) => runInThisContext(source, { filename: '/app/node_modules/library.js' });
const connectionWith = <Result>(result: Result) =>
  Object.assign(new EventEmitter(), { query: async () => result, release() {}, destroy() {} });

describe('explore', () => {
  const pg: SqlPool = { connect: async () => connectionWith({ rows: [{}], command: 'COMMIT' }) };
  const mysql: SqlPool = { getConnection: async () => connectionWith([{ affectedRows: 1 }, []] as const) };
  const returned = (pool: PgPool, grant: Grant) => fenced(pool, { name: 'm', grant }, (tx) => tx.query('UPDATE'));
  const awaited = async (pool: PgPool, grant: Grant): Promise<unknown> => {
    await returned(pool, grant);
    return undefined;
  };

  it.each([
    ['awaits fenced on pg', awaited, pg, 50],
    ['returns the promise of fenced on pg', returned, pg, 50],
    ['awaits fenced on mysql2', awaited, mysql, 80],
  ])(
    'passes a service that %s, with the assertions of the testing guide',
    { tags: 'expensive' },
    async (_, update, real, seeds) => {
      const codes = new Set<string>();
      const { warnings } = await explore({ ...OPTIONS, seeds, deploys: true, callFailures: true }, async (cluster) => {
        const pool = trackCalls(cluster, real as PgPool);
        const run = (name: string) =>
          finish(cluster, name, (client) => {
            process.once('SIGTERM', () => void client.close());
            return client
              .mutex('m')
              .run((grant) => update(pool, grant))
              .catch((error) => {
                codes.add(error.code);
                assertAsInGuide(error);
              });
          });
        await Promise.all(['a', 'b'].map(run));
      });
      expect(warnings).toEqual([]);
      expect(codes).toContain('OUTCOME_UNKNOWN');
    },
  );

  it('neither postpones nor fails a synchronous call of a library', async () => {
    const select = library('async (db) => { await db.query(); return [db.escape(1), db.escape(2)]; }');
    await explore({ ...OPTIONS, seeds: 20, callFailures: true }, async (cluster) => {
      const db = trackCalls(cluster, { query: async () => undefined, escape: (value: number) => `${value}` });
      const read = async () => await select(db);
      await finish(cluster, 'a', async () => {
        for (let round = 0; round < 3; round += 1)
          await read().then((texts) => assert.deepEqual(texts, ['1', '2']), assertAsInGuide);
      });
    });
  });

  it('lets each call of a library fail, but requires no seeds for that', async () => {
    const CALLS = 14;
    const migrate = library(`async (query) => {
      let done = 0;
      await null;
      try { ${'await query(); done += 1;'.repeat(CALLS)} } catch {}
      return done;
    }`);
    const outcomes = new Set<unknown>();
    const run = (seeds: number) =>
      explore({ ...OPTIONS, seeds, faults: [], callFailures: true }, async (cluster) => {
        const query = trackCalls(cluster, async () => undefined);
        await finish(cluster, 'a', async () => outcomes.add(await migrate(query)));
      });
    expect(await run(5)).toMatchObject({ warnings: [], faultPoints: { reached: 2, tried: 2 } });
    await run(60);
    expect(outcomes.size).toBe(CALLS + 1);
  });
});

describe('explore with a tracked pool below an ORM', () => {
  // The query starts from a queue. On Node.js 26, the stack of a `then` method includes the function that awaits it.
  const queuedQuery = library(`(pool, query) => new Promise((resolve) => {
    Promise.resolve().then(() => resolve(pool.query(query)));
  })`);

  async function run(seeds: number, first: string, queryOf = (text: string): unknown => text) {
    const failed = new Set<number>();
    const report = await explore({ ...OPTIONS, seeds, faults: [], callFailures: true }, async (cluster) => {
      const pool = trackCalls(cluster, { query: async () => undefined });
      const texts = ['BEGIN', first, `UPDATE t SET n = ${cluster.seed}, s = '${'x'.repeat(cluster.seed)}'`, 'COMMIT'];
      await finish(cluster, 'a', async () => {
        for (const [index, text] of texts.entries())
          await queuedQuery(pool, queryOf(text)).catch(() => failed.add(index));
      });
    });
    return { ...report, failed: failed.size };
  }

  it.each([
    ['a string', undefined],
    ['an object', (text: string) => ({ text })],
  ])('tries each statement that is %s, whatever its values', async (_, queryOf) => {
    const report = await run(16, 'SELECT quorate_claim($1, $2)', queryOf);
    expect(report).toMatchObject({ warnings: [], faultPoints: { reached: 8, tried: 8 }, failed: 4 });
  });

  it.each(['quorate_claim', 'quorate_claim_shared'])(
    'names a statement that too few seeds have not tried, with %s',
    async (claim) => {
      const { warnings } = await run(3, `SELECT ${claim}($1, $2)`);
      expect(warnings).toEqual([expect.stringMatching(/at the statement "[A-Z]+.*Run more seeds/)]);
    },
  );

  it('keeps the fault points of a service without a claim', async () => {
    expect((await run(5, 'SELECT 1')).faultPoints).toEqual({ reached: 2, tried: 0 });
  });
});

describe('a tracked call inside another tracked call', () => {
  // With a real second for each query, this test would exceed its timeout.
  it('takes its virtual millisecond without blocking the outer call', { tags: 'expensive' }, async () => {
    const cluster = await startCluster(OPTIONS);
    const pool = trackCalls(cluster, { query: async () => undefined });
    const db = trackCalls(cluster, { select: () => Promise.resolve().then(() => pool.query()) });
    const elapsed = await finish(cluster, 'a', async () => {
      const start = cluster.now;
      for (let count = 0; count < 150; count += 1) await db.select();
      return cluster.now - start;
    });
    expect(elapsed).toBeCloseTo(300);
  });

  it('does not let virtual time run ahead of the other I/O of the outer call', async () => {
    const cluster = await startCluster(OPTIONS);
    const log = trackCalls(cluster, async () => undefined);
    const save = trackCalls(cluster, () => (void log(), sleep(150)));
    const elapsed = await finish(cluster, 'a', async () => {
      const start = cluster.now;
      await save();
      return cluster.now - start;
    });
    expect(elapsed).toBeLessThan(3);
  });
});
