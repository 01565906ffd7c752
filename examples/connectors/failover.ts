/** Runs the connectors and their webhooks through crashes, pauses and deploys. It needs PostgreSQL, but no member. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { workSet } from 'quorate';
import { explore, type TestCluster, trackCalls } from 'quorate/testing';
import { migrate, openPool, saveMessages, Tenant } from './database.ts';
import { runConnectors } from './service.ts';
import { startWebhooks } from './webhooks.ts';

const database = openPool({ options: '-c search_path=connectors_test' });
const MESSAGES = ['m1', 'm2', 'm3', 'm4', 'm5', 'm6'];

async function pull(_url: string, position: number): Promise<string[]> {
  await sleep(4_000);
  return MESSAGES.slice(position, position + 1);
}

async function scenario(cluster: TestCluster): Promise<void> {
  const query = (sql: string) => cluster.track(() => database.query(sql));
  await query(`
    TRUNCATE fences, quorate_outbox, tenants, positions, messages; -- each seed starts with low tokens
    INSERT INTO tenants VALUES ('acme', 'a', false), ('globex', 'g', true), ('initech', 'i', true)`);
  const pool = trackCalls(cluster, database);
  const received: Record<string, Map<string, string>> = {}; // like a real receiver, a map ignores a repeated ID
  for (const name of ['a', 'b', 'c']) {
    cluster.spawn(name, (client) => {
      process.once('SIGTERM', () => void client.close());
      const sendWebhook = startWebhooks(client, async ({ id, group = '', value, attempt }) => {
        await sleep(2_000);
        if (value === 'm2' && attempt < 3) throw new Error('the receiver is down'); // m3 must wait for the retries
        (received[group] ??= new Map()).set(id, value);
      });
      return runConnectors(client, pool, pull, async (tx, tenant, messages) => {
        for (const message of messages) await sendWebhook(tx, tenant, message);
        return saveMessages(tx, tenant, messages);
      });
    });
  }
  await cluster.advance(10_000);
  await query(`
    INSERT INTO tenants VALUES ('umbrella', 'u', false);
    UPDATE tenants SET paused = false WHERE id = 'globex';
    DELETE FROM tenants WHERE id = 'initech'`);
  await cluster.advance(20_000);
  await cluster.recover(); // ends the faults
  await cluster.advance(60_000);

  const connectors = workSet(await cluster.connect('test'), 'connectors', { prefix: 'tenants/', value: Tenant });
  const items = (await connectors.list()).map(({ key, state }) => `${key} is ${state}`);
  assert.deepEqual(items, ['acme is running', 'globex is running', 'umbrella is running']);
  const { rows } = await query('SELECT array_agg(body ORDER BY id) AS bodies FROM messages GROUP BY tenant');
  assert.deepEqual(rows, [{ bodies: MESSAGES }, { bodies: MESSAGES }, { bodies: MESSAGES }]);
  const deliveries = Object.values(received).map((webhooks) => ({ webhooks: [...webhooks.values()] }));
  assert.deepEqual(deliveries, [{ webhooks: MESSAGES }, { webhooks: MESSAGES }, { webhooks: MESSAGES }]);
}

await database.query('DROP SCHEMA IF EXISTS connectors_test CASCADE; CREATE SCHEMA connectors_test');
await migrate(database);
const report = await explore({ seeds: 100, virtualGlobals: true, deploys: true, callFailures: true }, scenario);
assert.deepEqual(report.warnings, []);
console.log(`passed, with ${report.locksLost} lost locks`);
await database.end();
