/**
 * Tests three instances of ledger-service.ts under faults, deploys and broken database connections. The cluster is
 * simulated, and PostgreSQL is real. The test creates and drops a schema of its own.
 *
 *   PGUSER=postgres npx tsx ledger-failover.ts [SEEDS]
 */
import assert from 'node:assert/strict';
import { Pool } from 'pg';
import { isLockLost } from 'quorate';
import { explore, type TestCluster, trackCalls } from 'quorate/testing';
import { createTables, runLedger } from './ledger-service.js';

const seeds = Number(process.argv[2] ?? 80);
const schema = `ledger_test_${process.pid}`;
const database = new Pool({ options: `-c search_path=${schema}` });
database.on('error', console.error);

async function scenario(cluster: TestCluster): Promise<void> {
  const pool = trackCalls(cluster, database);
  // Every run has a new cluster, whose tokens start at 1.
  await pool.query('TRUNCATE fences, deposits, statements; UPDATE ledger SET balance = 0');
  const onError = (error: unknown): void => {
    if (!isLockLost(error) && !['ECONNRESET', 'OUTCOME_UNKNOWN'].includes(Object(error).code)) cluster.fail(error);
  };
  for (const name of ['a', 'b', 'c']) {
    cluster.spawn(name, (client) => {
      const stopping = new AbortController();
      process.once('SIGTERM', () => stopping.abort());
      return runLedger({ name, client, pool, log: (line) => cluster.note(line), onError }, stopping.signal);
    });
  }
  await cluster.advance(20_000);

  await cluster.recover();
  const before = await readLedger(pool);
  await cluster.advance(12_000);
  const after = await readLedger(pool);
  assert.equal(after.balance, after.deposits.length, 'lost update');
  for (const table of ['deposits', 'statements'] as const) {
    const sorted = after[table].toSorted((a, b) => a - b);
    assert.deepEqual(after[table], sorted, `a former holder has written to ${table}`);
    assert(after[table].length > before[table].length, `no new ${table} after the faults`);
  }
}

/** Returns the balance, and the tokens of each table in the order of the writes. */
async function readLedger(pool: Pool): Promise<{ balance: number; deposits: number[]; statements: number[] }> {
  const { rows } = await pool.query(`
    SELECT balance,
      ARRAY(SELECT token::int FROM deposits ORDER BY id) AS deposits,
      ARRAY(SELECT token::int FROM statements ORDER BY id) AS statements
    FROM ledger`);
  return rows[0];
}

await database.query(`CREATE SCHEMA ${schema}`);
try {
  await createTables(database);
  const report = await explore({ seeds, virtualGlobals: true, deploys: true, callFailures: true }, scenario);
  assert.deepEqual(report.warnings, []);
  console.log(`${seeds} seeds passed, in which ${report.locksLost} locks were lost`);
} finally {
  await database.query(`DROP SCHEMA ${schema} CASCADE`);
  await database.end();
}
