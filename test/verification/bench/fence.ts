/** Measures the cost of `quorate_guard` in PostgreSQL. Without fsync, no disk wait hides that cost. */
import { Client } from 'pg';
import { postgresFenceSql } from '../../../client/integrations/fence/postgres-functions.js';
import { startDatabase } from '../../client/integrations/fence/databases.js';
import { percentile } from '../../integration/e2e/figures.js';
import type { Schedule } from './compare.js';
import { aligned } from './report.js';

const PLAIN_CLAIM = `
  INSERT INTO plain_fences AS mark VALUES ($1, $2)
  ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE mark.token <= excluded.token RETURNING token`;
const CLAIM = 'SELECT quorate_claim($1, $2)';
const TABLES = `
  CREATE TABLE plain_fences (LIKE fences INCLUDING ALL);
  CREATE TABLE plain (id int PRIMARY KEY, account int DEFAULT 1, balance int DEFAULT 0);
  CREATE TABLE guarded (LIKE plain INCLUDING ALL);
  INSERT INTO plain SELECT generate_series(1, 100000);
  INSERT INTO guarded TABLE plain;
  CREATE TRIGGER fence AFTER UPDATE ON guarded FOR EACH ROW EXECUTE FUNCTION quorate_guard('account/', 'account');
  ANALYZE`;

export async function runFence({ seconds, rounds }: Schedule): Promise<string> {
  const database = await startDatabase('postgres');
  const client = new Client({ host: '127.0.0.1', port: database.port, user: 'postgres' });
  const transactionMs = async (claim: string, table: string, rows: number): Promise<number> => {
    const started = performance.now();
    let count = 0;
    for (; performance.now() - started < seconds * 1000; count++) {
      await client.query('BEGIN');
      await client.query(claim, ['account/1', 1]);
      await client.query(`UPDATE ${table} SET balance = balance + 1 WHERE id ${rows === 1 ? '=' : '<='} $1`, [rows]);
      await client.query('COMMIT');
    }
    return (performance.now() - started) / count;
  };
  try {
    await client.connect();
    await client.query(postgresFenceSql + TABLES);
    const table = [['rows', 'plain ms', 'guarded ms', 'guarded µs per row', 'rate / plain']];
    for (const rows of [1, 1_000, 10_000, 100_000]) {
      const [plainMs, guardedMs]: [number[], number[]] = [[], []];
      for (let round = 0; round < rounds; round++) {
        plainMs.push(await transactionMs(PLAIN_CLAIM, 'plain', rows));
        guardedMs.push(await transactionMs(CLAIM, 'guarded', rows));
      }
      const [plain, guarded] = [percentile(plainMs, 0.5), percentile(guardedMs, 0.5)];
      table.push([
        String(rows),
        ...[plain, guarded, (guarded * 1000) / rows, plain / guarded].map((n) => n.toFixed(2)),
      ]);
    }
    return aligned(table);
  } finally {
    await client.end();
    await database.stop();
  }
}
