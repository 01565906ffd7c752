import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore, type TestCluster, trackCalls } from 'quorate/testing';
import { migrate, openPool } from './database.js';
import { startLedger } from './service.js';

const database = openPool({ options: '-c search_path=ledger_test' });
let reports = 0;

async function scenario(cluster: TestCluster) {
  const pool = trackCalls(cluster, database);
  await pool.query('TRUNCATE fences, accounts, deposits, reports'); // each seed starts with token 1
  for (const name of ['a', 'b']) {
    cluster.spawn(name, async (client) => {
      const ledger = await startLedger(client, pool);
      process.once('SIGTERM', () => client.close());
      for (const id of [`${name}1`, `${name}2`]) {
        while (client.state !== 'closed') {
          const [result] = await Promise.allSettled([ledger.deposit(id, 'alice', 10)]);
          if (result.status === 'fulfilled') break;
          cluster.note(String(result.reason));
          await sleep(1_000);
        }
      }
    });
  }
  await cluster.advance(20_000);
  await cluster.recover(); // ends the faults
  await cluster.advance(45_000);
  const { rows } = await pool.query(`SELECT balance,
    (SELECT count(*)::int FROM deposits WHERE state = 'settled') AS settled,
    (SELECT count(*)::int FROM reports) AS reports FROM accounts`);
  const { schedules } = await cluster.connect('check');
  const due = await schedules.history('report'); // empty if faults have delayed the first registration past 03:00
  assert.deepEqual(rows, [{ balance: 40, settled: 4, reports: due.length }]);
  reports += due.length;
}

await database.query('DROP SCHEMA IF EXISTS ledger_test CASCADE; CREATE SCHEMA ledger_test');
await migrate(database);
const startsAt = new Date('2030-01-01T02:59:55Z'); // just before the nightly job
const report = await explore(
  { seeds: 100, startsAt, virtualGlobals: true, deploys: true, callFailures: true },
  scenario,
);
assert.ok(reports > 0 || report.seeds === 1, 'the nightly job never ran'); // one seed may skip it
assert.deepEqual(report.warnings, []);
console.log(`passed, with ${report.locksLost} lost locks`);
await database.end();
