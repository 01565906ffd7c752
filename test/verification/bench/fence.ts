/** Measures the cost of the claim and the guard in PostgreSQL. fsync is off, so that disk latency does not hide that cost. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Client } from 'pg';
import { postgresFenceSql } from '../../../client/integrations/fence/postgres-functions.ts';
import { startDatabase } from '../../client/integrations/fence/databases.ts';
import { percentile } from '../../integration/e2e/figures.ts';
import type { Schedule } from './compare.ts';
import { aligned } from './report.ts';

const PLAIN_CLAIM = `
  INSERT INTO fences AS mark VALUES ($1, $2)
  ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE mark.token <= excluded.token RETURNING token`;
const CLAIM = 'SELECT quorate_claim($1, $2)';
const SHARED_CLAIM = 'SELECT quorate_claim_shared($1, $2)';

const PLAIN_FENCES = 'CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)';
const ENTRIES = `
  CREATE TABLE entries (id int PRIMARY KEY, account int DEFAULT 1, balance int DEFAULT 0);
  INSERT INTO entries SELECT generate_series(1, 100000);
  ANALYZE entries`;
const GUARD = `
  CREATE TRIGGER fence_old AFTER UPDATE OR DELETE ON entries FOR EACH ROW
    WHEN (NOT quorate_claimed('account/' || OLD.account)) EXECUTE FUNCTION quorate_reject();
  CREATE TRIGGER fence_new AFTER INSERT OR UPDATE ON entries FOR EACH ROW
    WHEN (NOT quorate_claimed('account/' || NEW.account)) EXECUTE FUNCTION quorate_reject()`;
const FUNCTION_GUARD = `
  CREATE TRIGGER fence AFTER UPDATE ON entries FOR EACH ROW EXECUTE FUNCTION quorate_guard('account/', 'account')`;

/** The fewest transactions of each load. */
const TURNS_MIN = 3;

interface Load {
  readonly name: string;
  readonly schema: string;
  readonly claim: string;
  readonly rows: number;
}

const LOADS: readonly Load[] = [
  { name: 'quorate_claim', schema: 'guarded', claim: CLAIM, rows: 1 },
  { name: 'quorate_claim_shared', schema: 'guarded', claim: SHARED_CLAIM, rows: 1 },
  { name: 'quorate_claim, quorate_guard', schema: 'function_guard', claim: CLAIM, rows: 1 },
  ...[1_000, 10_000, 100_000].map((rows) => ({ name: 'quorate_claim', schema: 'guarded', claim: CLAIM, rows })),
];

/** Compares each load with a plain claim without a trigger, and with `quorate_claim` and the guard of `baseline`. */
export async function runFence({ seconds, rounds }: Schedule, baseline: string | undefined): Promise<string> {
  const migrations = new Map([
    ['plain', [PLAIN_FENCES, ENTRIES]],
    ['guarded', [postgresFenceSql, ENTRIES, GUARD]],
    ['function_guard', [postgresFenceSql, ENTRIES, FUNCTION_GUARD]],
  ]);
  const titles = ['load', 'rows', 'ms', 'µs per row', 'plain ms', 'rate / plain'];
  const references = [{ schema: 'plain', claim: PLAIN_CLAIM }];
  if (baseline !== undefined) {
    const sql = await readFile(join(baseline, 'dist/fence.sql'), 'utf8');
    migrations.set('baseline', [sql, ENTRIES, GUARD]);
    titles.push('baseline ms', 'rate / baseline');
    references.push({ schema: 'baseline', claim: CLAIM });
  }

  const database = await startDatabase('postgres');
  const client = new Client({ host: '127.0.0.1', port: database.port, user: 'postgres' });
  try {
    await client.connect();
    for (const [schema, statements] of migrations) {
      await client.query(`CREATE SCHEMA ${schema}; SET search_path = ${schema}`);
      for (const statement of statements) await client.query(statement);
    }
    const table = [titles];
    for (const load of LOADS) {
      const variants = [load, ...references.map((reference) => ({ ...load, ...reference }))];
      const [ms = NaN, ...referenceMs] = await medianMs(client, variants, { seconds, rounds });
      const figures = [ms, (ms * 1000) / load.rows, ...referenceMs.flatMap((other) => [other, other / ms])];
      table.push([load.name, String(load.rows), ...figures.map((figure) => figure.toFixed(2))]);
    }
    return aligned(table);
  } finally {
    await client.end();
    await database.stop();
  }
}

/**
 * Returns the median time of a transaction for each load. The loads take turns after every transaction, because the speed
 * of a shared machine varies more between two rounds than the loads differ.
 */
async function medianMs(client: Client, loads: readonly Load[], { seconds, rounds }: Schedule): Promise<number[]> {
  const results = loads.map((load) => ({ load, times: [] as number[] }));
  const endsAt = performance.now() + seconds * rounds * loads.length * 1000;
  for (let turn = 0; turn < TURNS_MIN || performance.now() < endsAt; turn++) {
    for (const { load, times } of turn % 2 === 0 ? results : results.toReversed())
      times.push(await transactionMs(client, load));
  }
  return results.map(({ times }) => percentile(times, 0.5));
}

async function transactionMs(client: Client, { schema, claim, rows }: Load): Promise<number> {
  await client.query(`SET search_path = ${schema}`);
  const started = performance.now();
  await client.query('BEGIN');
  await client.query(claim, ['account/1', 1]);
  await client.query(`UPDATE entries SET balance = balance + 1 WHERE id ${rows === 1 ? '=' : '<='} $1`, [rows]);
  await client.query('COMMIT');
  return performance.now() - started;
}
