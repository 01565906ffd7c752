/** Tests `explore` on services that claim a fence in an ORM's transaction, with only the pool tracked. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { describe, expect, it, onTestFinished } from 'vitest';
import { postgresFenceSql } from '../../../client/integrations/fence/index.ts';
import { explore, type TestCluster, trackCalls } from '../../../testing/index.ts';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.ts';
import { openPool } from '../../client/integrations/fence/postgres-register.ts';
import { loadLibrary } from '../installed-libraries.ts';
import { failureOf, finish, OPTIONS } from '../instance-fixture.ts';

interface Orm {
  transaction(body: (tx: object) => Promise<void>): Promise<void>;
  claim(tx: object, token: number): PromiseLike<unknown>;
  read(tx: object): PromiseLike<[{ count: number }]>;
  write(tx: object, count: number): PromiseLike<unknown>;
}

const require = createRequire(import.meta.url);
const orms: Record<string, (load: unknown) => Promise<(pool: object) => Orm>> = require('./orm-services.cjs');

describe.skipIf(!requireDatabase('postgres'))('explore', () => {
  const port = useDatabase('postgres');

  describe.each(Object.entries(orms))('with a tracked pool below %s', (_, load) => {
    async function scenarioOf(claims: 'in the transaction' | 'in an earlier transaction') {
      const [real, create] = [openPool(port()), await load(loadLibrary)];
      onTestFinished(() => real.end());
      await real.query(postgresFenceSql);
      await real.query('CREATE TABLE IF NOT EXISTS items AS SELECT 0 AS count');
      return async (cluster: TestCluster) => {
        const pool = trackCalls(cluster, real);
        await pool.query('DELETE FROM fences; UPDATE items SET count = 0');
        let commits = 0;
        const increment = async ({ token }: { token: number }) => {
          const orm = create(pool);
          if (claims !== 'in the transaction')
            await orm.transaction(async (tx) => {
              await orm.claim(tx, token);
            });
          await orm.transaction(async (tx) => {
            if (claims === 'in the transaction') await orm.claim(tx, token);
            const [{ count }] = await orm.read(tx);
            await orm.write(tx, count + 1);
          });
          commits += 1;
        };
        await Promise.all(
          ['a', 'b'].map((name) => finish(cluster, name, ({ locks }) => locks.request('m', increment).catch(() => 0))),
        );
        assert((await pool.query('SELECT count FROM items')).rows[0].count >= commits, 'lost update');
      };
    }

    it('passes a correct service without a warning', async () => {
      const scenario = await scenarioOf('in the transaction');
      const { warnings, locksLost, faultPoints } = await explore(
        { ...OPTIONS, seeds: 70, callFailures: true },
        scenario,
      );
      expect(warnings).toEqual([]);
      expect(locksLost).toBeGreaterThan(0);
      expect(faultPoints?.tried).toBeGreaterThanOrEqual(8);
    });

    it('finds the lost update of a claim in the wrong transaction', async () => {
      const { message } = await failureOf({ ...OPTIONS, seeds: 70 }, await scenarioOf('in an earlier transaction'));
      expect(message).toMatch(/lost update[^]*the call at (the statement "|test\/testing\/io\/orm-services)/);
    });
  });
});
