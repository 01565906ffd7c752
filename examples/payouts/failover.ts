import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore, type TestCluster, trackCalls } from 'quorate/testing';
import { migrate, openPool } from './database.ts';
import { type Payout, startPayouts } from './service.ts';

const database = openPool({ options: '-c search_path=payouts_test' });

async function scenario(cluster: TestCluster): Promise<void> {
  await cluster.track(() =>
    database.query(`
      TRUNCATE fences, accounts, payouts; -- each seed starts with token 1
      INSERT INTO accounts VALUES ('alice', 100)`),
  );
  const pool = trackCalls(cluster, database);
  const transfers = new Map<string, number>(); // by idempotency key
  const bank = trackCalls(cluster, {
    async transfer({ id, amount }: Payout) {
      transfers.set(id, amount);
    },
  });
  for (const name of ['a', 'b']) {
    cluster.spawn(name, (client) => {
      process.once('SIGTERM', () => client.close());
      startPayouts(client, pool, async (payout) => {
        await bank.transfer(payout);
        await sleep(3_000);
      });
    });
  }
  await cluster.advance(15_000);
  await cluster.recover(); // ends the faults
  await cluster.advance(30_000);
  const { rows } = await pool.query('SELECT balance FROM accounts');
  assert.deepEqual({ transfers: [...transfers.values()], rows }, { transfers: [100], rows: [{ balance: 0 }] });
}

await database.query('DROP SCHEMA IF EXISTS payouts_test CASCADE; CREATE SCHEMA payouts_test');
await migrate(database);
const report = await explore({ seeds: 100, virtualGlobals: true, deploys: true, callFailures: true }, scenario);
assert.deepEqual(report.warnings, []);
console.log(`passed, with ${report.locksLost} lost locks`);
await database.end();
