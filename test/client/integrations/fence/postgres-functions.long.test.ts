/** Tests `quorate_claim` and `quorate_guard` as a role without special rights. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Pool, PoolConfig } from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { isLockLost } from '../../../../client/index.js';
import * as fence from '../../../../client/integrations/fence/index.js';
import { requireDatabase, useDatabase } from './databases.js';
import { openPool } from './postgres-register.js';
import { unheld } from './two-holders.js';

const TABLES = `
  CREATE TABLE accounts (id int, balance int, notes json DEFAULT '"\\u0000"');
  CREATE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON accounts FOR EACH ROW EXECUTE FUNCTION quorate_guard('account/', 'id');
  CREATE TRIGGER whole BEFORE TRUNCATE ON accounts EXECUTE FUNCTION quorate_guard('account/', 'id');
  CREATE TABLE reports (day int);
  CREATE TRIGGER fence BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reports EXECUTE FUNCTION quorate_guard('report');
  CREATE TABLE tags ("Tag ""Name" text);
  CREATE TRIGGER fence BEFORE INSERT OR DELETE ON tags FOR EACH ROW EXECUTE FUNCTION quorate_guard('', 'Tag "Name')`;
const RESET = `
  SELECT quorate_disable_guard(); TRUNCATE accounts, fences, tags;
  INSERT INTO accounts VALUES (1, 0), (2, 0); INSERT INTO fences VALUES ('account/1', 5)`;
const claim = (id: number, token = 5): string => `SELECT quorate_claim('account/${id}', ${token})`;
const DEPOSIT = 'UPDATE accounts SET balance = balance + 1 WHERE id = 1';
const [DONE, STALE, UNCLAIMED, INVALID] = ['committed', 'QF001', 'QF002', '22023'];

const CASES: readonly [title: string, outcome: string, ...statements: string[]][] = [
  ['a claimed write', DONE, claim(1), DEPOSIT],
  ['a stale token', STALE, claim(1, 4)],
  ['a forgotten claim', UNCLAIMED, DEPOSIT],
  ['a wrong name', UNCLAIMED, claim(11), DEPOSIT],
  ['a claim of an earlier transaction', UNCLAIMED, claim(1), 'COMMIT', 'BEGIN', DEPOSIT],
  ['a claim that was rolled back', UNCLAIMED, 'SAVEPOINT s', claim(1), 'ROLLBACK TO s', DEPOSIT],
  ['a claim in a released savepoint', DONE, 'SAVEPOINT s', claim(1), 'RELEASE s', DEPOSIT],
  ['two rows with two claims', DONE, claim(1), claim(2), 'DELETE FROM accounts'],
  ['two rows with one claim', UNCLAIMED, claim(1), 'DELETE FROM accounts'],
  ['a claimed insert', DONE, claim(3), 'INSERT INTO accounts VALUES (3)'],
  ['an unclaimed insert', UNCLAIMED, claim(1), 'INSERT INTO accounts VALUES (3)'],
  ['a changed key with the old claim', UNCLAIMED, claim(1), 'UPDATE accounts SET id = 3 WHERE id = 1'],
  ['a changed key with the new claim', UNCLAIMED, claim(3), 'UPDATE accounts SET id = 3 WHERE id = 1'],
  ['a changed key with both claims', DONE, claim(1), claim(3), 'UPDATE accounts SET id = 3 WHERE id = 1'],
  ['a null key', UNCLAIMED, "SELECT quorate_claim('account/', 1)", 'INSERT INTO accounts VALUES (NULL)'],
  ['a row of nulls', UNCLAIMED, claim(1), 'UPDATE accounts SET id = NULL, balance = NULL, notes = NULL WHERE id = 1'],
  ['TRUNCATE of many fences', UNCLAIMED, claim(1), 'TRUNCATE accounts'],
  ['TRUNCATE of one unclaimed fence', UNCLAIMED, 'TRUNCATE reports'],
  ['TRUNCATE of one claimed fence', DONE, "SELECT quorate_claim('report', 1)", 'TRUNCATE reports'],
  ['a migration', DONE, 'SELECT quorate_disable_guard()', DEPOSIT, 'TRUNCATE accounts'],
  ['a write after a migration', UNCLAIMED, 'SELECT quorate_disable_guard()', 'COMMIT', 'BEGIN', DEPOSIT],
  ["another schema's claim", UNCLAIMED, `SELECT "Other Tenant".quorate_claim('account/1', 9)`, DEPOSIT],
  [
    'another search path',
    STALE,
    'SET LOCAL search_path = "Other Tenant"',
    "SELECT public.quorate_claim('account/1', 4)",
  ],
  ['a null name', INVALID, 'SELECT quorate_claim(NULL, 1)'],
  ['a name of 256 bytes', INVALID, "SELECT quorate_claim(repeat('ü', 128), 1)"],
  ['a null token', INVALID, "SELECT quorate_claim('a', NULL)"],
  ['an idle_ms of 0', INVALID, "SELECT quorate_claim('a', 1, 0)"],
  [
    'a guard without a name',
    INVALID,
    'CREATE TRIGGER t BEFORE DELETE ON tags EXECUTE FUNCTION quorate_guard()',
    'DELETE FROM tags',
  ],
];

/** Runs the statements in a transaction, on a pool of size 1. Returns the first error's SQLSTATE, and commits regardless. */
async function transact(pool: Pool, statements: readonly string[], begin = 'BEGIN'): Promise<string> {
  const connection = await pool.connect();
  const codes: string[] = [];
  for (const sql of [begin, ...statements, 'COMMIT'])
    await connection.query(sql).catch((error: { code: string }) => codes.push(error.code));
  connection.release();
  return codes[0] ?? DONE;
}

describe.skipIf(!requireDatabase('postgres', 'pgbouncer'))('postgresFenceSql', () => {
  const port = useDatabase('postgres');
  const bouncer = useDatabase('pgbouncer', port);
  const pools: Pool[] = [];
  const open = (config: PoolConfig = {}): Pool => {
    const pool = openPool(port(), { user: 'app', database: 'shop', max: 1, ...config });
    pools.push(pool);
    return pool;
  };

  beforeAll(async () => {
    const admin = open({ user: 'postgres', database: 'postgres' });
    await admin.query('CREATE ROLE app LOGIN');
    for (const database of ['shop', 'restored']) await admin.query(`CREATE DATABASE ${database} OWNER app`);
    const racing = open({ max: 4, options: '-c default_transaction_isolation=serializable' });
    await Promise.all([1, 2, 3, 4].map(() => racing.query(fence.postgresFenceSql)));
    await racing.query(
      `${TABLES}; CREATE SCHEMA "Other Tenant"; SET search_path = "Other Tenant"; ${fence.postgresFenceSql}`,
    );
    const url = `postgres://app@127.0.0.1:${port()}`;
    execFileSync('psql', ['-v', 'ON_ERROR_STOP=1', `${url}/restored`], {
      input: execFileSync('pg_dump', [`${url}/shop`]),
    });
  });
  afterAll(() => Promise.all(pools.map((pool) => pool.end())));

  describe.each<[string, string, () => PoolConfig]>([
    ['at READ COMMITTED', 'BEGIN', () => ({})],
    ['at REPEATABLE READ', 'BEGIN ISOLATION LEVEL REPEATABLE READ', () => ({})],
    ['at SERIALIZABLE', 'BEGIN ISOLATION LEVEL SERIALIZABLE', () => ({})],
    ['behind PgBouncer', 'BEGIN', () => ({ port: bouncer() })],
    ['after a restore', 'BEGIN', () => ({ database: 'restored' })],
  ])('%s', (_where, begin, config) => {
    let pool: Pool;
    beforeAll(() => void (pool = open(config())));
    beforeEach(() => pool.query(RESET));
    const balance = async () => (await pool.query('SELECT balance FROM accounts WHERE id = 1')).rows[0].balance;

    it.each(CASES)('ends %s with %s', async (_title, outcome, ...statements) => {
      expect(await transact(pool, statements, begin)).toBe(outcome);
    });

    it('commits nothing after a swallowed stale claim', async () => {
      await transact(pool, [claim(1), DEPOSIT, claim(1, 4)], begin);
      expect(await balance()).toBe(0);
    });

    it('rejects a second connection, and lets other fences and the migration proceed', async () => {
      const holder = open(config());
      await holder.query(`${begin}; ${claim(1)}`);
      expect(await transact(pool, [DEPOSIT], begin)).toBe(UNCLAIMED);
      expect(await transact(pool, [claim(3), 'INSERT INTO accounts VALUES (3)'], begin)).toBe(DONE);
      await pool.query(fence.postgresFenceSql);
      await holder.query(`${DEPOSIT}; COMMIT`);
      expect(await balance()).toBe(1);
    });

    it('frees the successor of an idle holder, whose shortest idle_ms applies to one transaction', async () => {
      const claims = "SELECT quorate_claim('account/1', 6, 300), quorate_claim('b', 1, 3600000)";
      await open(config()).query(`${begin}; ${claims}; ${DEPOSIT}`);
      expect(await transact(pool, ["SELECT quorate_claim('account/1', 7, 60000)", DEPOSIT], begin)).toBe(DONE);
      expect(await balance()).toBe(1);
      expect(Object.values((await pool.query('SHOW idle_in_transaction_session_timeout')).rows[0])).toEqual(['0']);
    });

    it.each([{}, { evictStale: true }])('accepts the claims of fenced and postgresSink with %o', async (options) => {
      const held = { name: 'account/1', grant: { ...unheld(5), signal: new AbortController().signal } };
      await fence.fenced(pool, held, (tx) => tx.query(DEPOSIT), options);
      await fence.createFeedCursors(pool);
      await fence.postgresSink(pool, (tx) => tx.query(DEPOSIT), options).store(held, 0, { kind: 'resync' } as never);
      expect(await balance()).toBe(2);
    });
  });

  it('treats names as text, and keeps the row of a BEFORE trigger', async () => {
    const [pool, name] = [open(), `'"\\<>{,} %s ü`];
    await pool.query('BEGIN');
    await pool.query('SELECT quorate_claim($1, $2)', [name, 2 ** 53 - 1]);
    expect((await pool.query('INSERT INTO tags VALUES ($1)', [name])).rowCount).toBe(1);
    expect((await pool.query('DELETE FROM tags')).rowCount).toBe(1);
    await pool.query('ROLLBACK');
  });

  it('reports a stale claim as a loss, and a missing claim as a bug with its remedy', async () => {
    const pool = open();
    await pool.query(RESET);
    const errors = await Promise.all(
      [claim(1, 4), DEPOSIT, `DROP TRIGGER quorate_record_claim ON fences; ${claim(1)}; ${DEPOSIT}`].map((sql) =>
        pool.query(sql).catch((error: unknown) => error),
      ),
    );
    expect(errors.map((error) => [isLockLost(error), fence.fenceStatus(error), String(error)])).toEqual([
      [true, 409, expect.stringContaining("token 4 is stale: the fence 'account/1'")],
      [false, undefined, expect.stringContaining("quorate_claim('account/1', token)")],
      [false, undefined, expect.stringContaining('run postgresFenceSql again')],
    ]);
  });

  it.each([
    [DONE, 'SELECT 1'],
    ['42P07', 'CREATE TABLE fences (area polygon)'],
  ])('migrates in the first schema of the search path, with %s after %s', async (outcome, before) => {
    const setup = ['CREATE SCHEMA first', 'SET LOCAL search_path = first, public', before, fence.postgresFenceSql];
    expect(await transact(open(), [...setup, 'TABLE first.fences', 'TABLE accounts', 'ROLLBACK'])).toBe(outcome);
  });

  it.each(['dist', 'client/dist/package/dist'])('is the file %s/fence.sql', (folder) => {
    expect(readFileSync(new URL(`../../../../${folder}/fence.sql`, import.meta.url), 'utf8')).toBe(
      fence.postgresFenceSql,
    );
  });
});
