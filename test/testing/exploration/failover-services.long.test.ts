import { createRequire } from 'node:module';
import { Redis } from 'ioredis';
import type { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as sdk from '../../../client/index.ts';
import { explore, type TestCluster, trackCalls } from '../../../testing/index.ts';
import { requireDatabase, useDatabase } from '../../client/integrations/fence/databases.ts';
import { openPool } from '../../client/integrations/fence/postgres-register.ts';

interface Service {
  readonly name: string;
  readonly isShort?: boolean;
  readonly failure: string;
  readonly scenario: (cluster: TestCluster, isFixed: boolean) => Promise<void>;
}

const require = createRequire(import.meta.url);
const services: Service[] = [...require('./failover-services.cjs')(sdk), ...require('./reported-services.cjs')(sdk)];
const databaseServices: (drivers: object) => [postgres: Service, redis: Service] = require('./database-services.cjs');

/** Takes a getter, because a service with a database exists only once that database has started. */
function testService(getService: () => Service): void {
  it('passes without faults, within a virtual second only if it is marked as short', async () => {
    const { isShort = false, scenario } = getService();
    await explore({ seeds: 1, virtualGlobals: true, faults: [] }, async (cluster) => {
      await scenario(cluster, false);
      expect(cluster.now < 1_000).toBe(isShort);
    });
  });

  it('finds the bug within 20 seeds, and shrinks it to at most three faults', async () => {
    const { failure, scenario } = getService();
    const error = await explore({ seeds: 20, virtualGlobals: true }, (cluster) => scenario(cluster, false)).catch(
      (reason) => reason,
    );
    expect(String(error.cause)).toContain(failure);
    expect([1, 2, 3]).toContain(error.faults.length);
  });

  it('passes 200 seeds once it is corrected', async () => {
    const { scenario } = getService();
    const report = await explore({ seeds: 200, virtualGlobals: true }, (cluster) => scenario(cluster, true));
    expect(report.warnings).toEqual([]);
  });
}

describe.each(services)('explore with $name', (service) => {
  testService(() => service);
});

describe.skipIf(!requireDatabase('postgres'))('explore with an outbox in PostgreSQL', () => {
  const port = useDatabase('postgres');
  let pool: Pool;
  beforeAll(() => {
    pool = openPool(port());
  });
  afterAll(() => pool.end());

  testService(() => databaseServices({ trackCalls, pool })[0]);
});

describe.skipIf(!requireDatabase('redis'))('explore with a job queue in Redis', () => {
  const port = useDatabase('redis');
  let redis: Redis;
  beforeAll(() => {
    redis = new Redis({ host: '127.0.0.1', port: port() });
  });
  afterAll(() => redis.quit());

  testService(() => databaseServices({ trackCalls, redis })[1]);
});
