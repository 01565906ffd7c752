/** Runs `explore` with deploys and failing calls on services whose author did not know how it places faults. */
import { createRequire } from 'node:module';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as sdk from '../../../client/index.ts';
import { explore, type TestCluster, trackCalls } from '../../../testing/index.ts';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.ts';
import { openPool } from '../../client/integrations/fence/postgres-register.ts';
import { loadLibrary } from '../installed-libraries.ts';
import { failureOf, OPTIONS } from '../instance-fixture.ts';

interface Service {
  readonly name: string;
  readonly failure: string;
  readonly scenario: (cluster: TestCluster, isFixed: boolean) => Promise<void>;
}

const servicesOf: (libraries: object) => Service[] = createRequire(import.meta.url)('./everyday-services.cjs');
const FAULTS = { ...OPTIONS, deploys: true, callFailures: true };

describe.skipIf(!requireDatabase('postgres'))('explore', () => {
  const port = useDatabase('postgres');

  async function open(index: number): Promise<Service> {
    const names = ['knex', 'drizzle-orm/node-postgres', 'drizzle-orm', 'drizzle-orm/pg-core'];
    const [knexModule, driver, orm, pgCore] = await Promise.all(names.map((name) => loadLibrary(name)));
    const connection = { host: '127.0.0.1', port: port(), user: 'postgres', database: 'postgres' };
    const [knex, pool] = [knexModule.default({ client: 'pg', connection }), openPool(port())];
    onTestFinished(async () => {
      await Promise.all([knex.destroy(), pool.end()]);
    });
    return servicesOf({ sdk, trackCalls, knex, drizzle: { db: driver.drizzle(pool), orm, pgCore } })[index] as Service;
  }

  describe.each(servicesOf({ sdk }).map(({ name }, index) => ({ name, index })))('with $name', ({ index }) => {
    it('finds the bug within 20 seeds', async () => {
      const { scenario, failure } = await open(index);
      const { cause, faults } = await failureOf({ ...FAULTS, seeds: 20 }, (cluster) => scenario(cluster, false));
      expect([String(cause), faults.length > 0]).toEqual([expect.stringContaining(failure), true]);
    });

    it('passes 100 seeds once it is corrected', async () => {
      const { scenario } = await open(index);
      const { warnings } = await explore({ ...FAULTS, seeds: 100 }, (cluster) => scenario(cluster, true));
      expect(warnings.filter((warning) => !warning.includes('no instance made a tracked call'))).toEqual([]);
    });
  });
});
