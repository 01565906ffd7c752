/** Runs the webhooks and reports of examples/connectors on virtual time, with their outbox on real PostgreSQL. */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { createOutbox, relayOutbox } from '../../../../client/integrations/outbox/index.ts';
import { startReports } from '../../../../examples/connectors/reports.ts';
import { startWebhooks } from '../../../../examples/connectors/webhooks.ts';
import { trackCalls } from '../../../../testing/index.ts';
import { startCluster } from '../../fixture.ts';
import { requireDatabase, useDatabase } from '../../integrations/fence/databases.ts';
import { openPool } from '../../integrations/fence/postgres-register.ts';

const MINUTE_MS = 60_000;
/** The examples have the types of the built package, and the clients those of the sources. */
const asBuilt = (client: Client): never => client as never;

describe.runIf(requireDatabase('postgres'))('the jobs of the connectors example', () => {
  const postgres = useDatabase('postgres');

  /** Starts a cluster with a relay. The statements of `tx` commit one by one, unless a test begins a transaction. */
  async function startOutbox() {
    const pool = openPool(postgres());
    await pool.query('DROP SCHEMA public CASCADE; CREATE SCHEMA public');
    await createOutbox(pool);
    const tx = await pool.connect();
    onTestFinished(() => {
      tx.release();
      return pool.end();
    });
    const cluster = await startCluster({ virtualGlobals: true, startsAt: new Date('2030-01-01T00:00:30Z') });
    cluster.spawn('relay', (client) => relayOutbox(client, trackCalls(cluster, pool)));
    return { cluster, tx };
  }

  describe('webhooks', () => {
    it('arrive in order for each tenant, with at most five in flight on three instances', async () => {
      const { cluster, tx } = await startOutbox();
      const tenants = Array.from({ length: 12 }, (_, index) => `t${index}`);
      const bodies = ['first', 'second', 'third'];
      const received = new Map<string | undefined, string[]>(tenants.map((tenant) => [tenant, []]));
      let inFlight = 0;
      let mostInFlight = 0;
      const join = async (name: string) => {
        const client = await cluster.connect(name);
        return startWebhooks(asBuilt(client), async ({ group, value, attempt }) => {
          inFlight += 1;
          mostInFlight = Math.max(mostInFlight, inFlight);
          await cluster.processOf(client).sleep(1_000);
          inFlight -= 1;
          if (value === 'first' && attempt === 1) throw new Error('the receiver is down');
          received.get(group)?.push(value);
        });
      };
      const [send] = [await join('a'), await join('b'), await join('c')];
      await tx.query('BEGIN');
      await send(tx, 't0', 'rolled back');
      await tx.query('ROLLBACK');
      for (const tenant of tenants) for (const body of bodies) await send(tx, tenant, body);
      await cluster.advance(30_000);
      expect([...received.values()]).toEqual(tenants.map(() => bodies));
      expect(mostInFlight).toBe(5);
    });
  });

  describe('reports', () => {
    async function startInstances() {
      const { cluster, tx } = await startOutbox();
      const sent: string[] = [];
      const join = async (name: string) => {
        const client = await cluster.connect(name);
        const setTiming = startReports(asBuilt(client), async ({ value, scheduledAt }) => {
          sent.push(`${value} at ${scheduledAt?.toISOString().slice(11, 19)}`);
        });
        return { client, setTiming };
      };
      return { cluster, tx, sent, a: await join('a'), b: await join('b') };
    }

    it("are sent once at each of a tenant's times, also after a crash", async () => {
      const { cluster, tx, sent, a } = await startInstances();
      await a.setTiming(tx, 'acme', { rule: '2 9 * * *', timezone: 'Asia/Tokyo' });
      await a.setTiming(tx, 'bolt', { every: 1.5 * MINUTE_MS });
      await cluster.advance(1.45 * MINUTE_MS);
      cluster.kill(a.client);
      await cluster.advance(2 * MINUTE_MS);
      expect(sent).toEqual(['bolt at 00:01:30', 'acme at 00:02:00', 'bolt at 00:03:00']);
    });

    it('keep their schedule if a tenant sets an invalid rule', async () => {
      const { cluster, tx, sent, a, b } = await startInstances();
      await a.setTiming(tx, 'acme', { rule: '* * * * *', timezone: 'UTC' });
      await expect(b.setTiming(tx, 'acme', { rule: '0 25 * * *', timezone: 'UTC' })).rejects.toThrow('0 25 * * *');
      await cluster.advance(2 * MINUTE_MS);
      expect(sent).toEqual(['acme at 00:01:00', 'acme at 00:02:00']);
    });

    it('leave no key of a deleted tenant', async () => {
      const { cluster, tx, sent, a, b } = await startInstances();
      await a.setTiming(tx, 'acme', { every: MINUTE_MS });
      await cluster.advance(MINUTE_MS);
      const keysOfTenant = async () =>
        (await a.client.kv.list({ prefix: '' })).entries.filter(({ key }) => key.includes('acme'));
      expect(await keysOfTenant()).toHaveLength(1);
      await b.setTiming(tx, 'acme', null);
      await cluster.advance(2 * MINUTE_MS);
      expect([sent, await keysOfTenant()]).toEqual([['acme at 00:01:00'], []]);
    });
  });
});
