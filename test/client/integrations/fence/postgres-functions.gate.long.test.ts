/** Tests the functions of `postgresFenceSql` as a role without special rights. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Pool, PoolConfig } from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { isLockLost } from '../../../../client/index.ts';
import * as fence from '../../../../client/integrations/fence/index.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';
import { unheld } from './two-holders.ts';

const TABLES = `
  CREATE TABLE accounts (id int, balance int, notes json DEFAULT '"\\u0000"');
  CREATE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON accounts FOR EACH ROW EXECUTE FUNCTION quorate_guard('account/', 'id');
  CREATE TRIGGER whole BEFORE TRUNCATE ON accounts EXECUTE FUNCTION quorate_guard('account/', 'id');
  CREATE TABLE reports (day int);
  CREATE TRIGGER fence BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reports EXECUTE FUNCTION quorate_guard('report');
  CREATE TABLE tags ("Tag ""Name" text);
  CREATE TRIGGER fence BEFORE INSERT OR DELETE ON tags FOR EACH ROW EXECUTE FUNCTION quorate_guard('', 'Tag "Name')`;
/** The documented guard. The database `conditions` runs the same cases with it. */
const CONDITIONS = `
  CREATE TABLE accounts (id int, balance int, notes json DEFAULT '"\\u0000"');
  CREATE TRIGGER fence_old AFTER UPDATE OR DELETE ON accounts FOR EACH ROW
    WHEN (NOT quorate_claimed('account/' || OLD.id)) EXECUTE FUNCTION quorate_reject();
  CREATE TRIGGER fence_new AFTER INSERT OR UPDATE ON accounts FOR EACH ROW
    WHEN (NOT quorate_claimed('account/' || NEW.id)) EXECUTE FUNCTION quorate_reject();
  CREATE TRIGGER whole BEFORE TRUNCATE ON accounts EXECUTE FUNCTION quorate_reject();
  CREATE TABLE reports (day int);
  CREATE TRIGGER fence BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reports
    WHEN (NOT quorate_claimed('report')) EXECUTE FUNCTION quorate_reject();
  CREATE TABLE tags ()`;
const RESET = `
  SELECT quorate_disable_guard(); TRUNCATE accounts, fences, tags;
  INSERT INTO accounts VALUES (1, 0), (2, 0); INSERT INTO fences VALUES ('account/1', 5)`;
const claim = (id: number, token = 5): string => `SELECT quorate_claim('account/${id}', ${token})`;
const shared = (id: number, token = 5): string => `SELECT quorate_claim_shared('account/${id}', ${token})`;
const [MAINTAIN, MAINTAIN_ALL] = ["SELECT quorate_maintenance('account/1')", 'SELECT quorate_maintenance()'];
const DEPOSIT = 'UPDATE accounts SET balance = balance + 1 WHERE id = 1';
const [DONE, STALE, UNCLAIMED, INVALID] = ['committed', 'QF001', 'QF002', '22023'];

const CASES: readonly [title: string, outcome: string, ...statements: string[]][] = [
  ['a claimed write', DONE, claim(1), DEPOSIT],
  ['a stale token', STALE, claim(1, 4)],
  ['a token below that of the last claim', STALE, claim(1, 7), 'COMMIT', 'BEGIN', claim(1, 6)],
  ['a shared claim', DONE, shared(1), DEPOSIT],
  ['a first shared claim', DONE, shared(3), 'INSERT INTO accounts VALUES (3)'],
  ['a stale shared claim', STALE, shared(1, 4)],
  ['a token below that of the last shared claim', STALE, shared(1, 7), 'COMMIT', 'BEGIN', shared(1, 6)],
  ['a shared claim that was rolled back', UNCLAIMED, 'SAVEPOINT s', shared(1), 'ROLLBACK TO s', DEPOSIT],
  ['a shared claim of another fence', UNCLAIMED, shared(2), DEPOSIT],
  ['a shared claim with a token of 0', INVALID, shared(1, 0)],
  ['the maintenance of a fence', DONE, MAINTAIN, DEPOSIT, 'COMMIT', 'BEGIN', claim(1)],
  ['a stale token after maintenance', STALE, MAINTAIN, MAINTAIN_ALL, 'COMMIT', 'BEGIN', claim(1, 4)],
  ['the maintenance of a new fence', DONE, "SELECT quorate_maintenance('account/3')", 'COMMIT', 'BEGIN', claim(3, 1)],
  ['the maintenance of another fence', UNCLAIMED, MAINTAIN, 'DELETE FROM accounts'],
  [
    'the maintenance of all fences',
    DONE,
    MAINTAIN_ALL,
    DEPOSIT,
    'INSERT INTO accounts VALUES (NULL)',
    'TRUNCATE accounts',
  ],
  ['a write after maintenance', UNCLAIMED, MAINTAIN_ALL, 'COMMIT', 'BEGIN', DEPOSIT],
  ['maintenance that was rolled back', UNCLAIMED, 'SAVEPOINT s', MAINTAIN_ALL, 'ROLLBACK TO s', DEPOSIT],
  ["another schema's maintenance", UNCLAIMED, 'SELECT "Other Tenant".quorate_maintenance()', DEPOSIT],
  ['the maintenance of a null name', INVALID, 'SELECT quorate_maintenance(NULL)'],
  [
    'more claims than settings',
    DONE,
    "SELECT count(quorate_claim('account/' || id, 5)) FROM generate_series(3, 300) AS id",
    'INSERT INTO accounts SELECT generate_series(3, 300)',
  ],
  [
    'a claim of a longer name in the same setting',
    UNCLAIMED,
    `SELECT quorate_claim(min('account/1' || n), 5) FROM generate_series(0, 9999) AS n
      WHERE hashtext('account/1' || n) & 255 = hashtext('account/1') & 255`,
    DEPOSIT,
  ],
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

type Session = Awaited<ReturnType<typeof openSession>>;

/** `run` resolves with DONE or a SQLSTATE, and `value` with the first column of the first row. */
async function openSession(pool: Pool) {
  const connection = await pool.connect();
  // The pool has size 1 and no idle timeout, so the connection stays open.
  connection.release();
  const value = async (text: string): Promise<unknown> =>
    (await connection.query({ text, rowMode: 'array' })).rows[0]?.[0];
  const run = (sql: string): Promise<string> =>
    connection.query(sql).then(
      () => DONE,
      (error: { code: string }) => error.code,
    );
  return { value, run, pid: Number(await value('SELECT pg_backend_pid()')) };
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
    for (const database of ['shop', 'restored', 'conditions', 'upgraded'])
      await admin.query(`CREATE DATABASE ${database} OWNER app`);
    const racing = open({ max: 4, options: '-c default_transaction_isolation=serializable' });
    await Promise.all([1, 2, 3, 4].map(() => racing.query(fence.postgresFenceSql)));
    await racing.query(
      `${TABLES}; CREATE SCHEMA "Other Tenant"; SET search_path = "Other Tenant"; ${fence.postgresFenceSql}`,
    );
    const otherTenant = `CREATE SCHEMA "Other Tenant"; SET LOCAL search_path = "Other Tenant"; ${fence.postgresFenceSql}`;
    await open({ database: 'conditions' }).query(`${fence.postgresFenceSql}; ${CONDITIONS}; ${otherTenant}`);
    const url = `postgres://app@127.0.0.1:${port()}`;
    execFileSync('psql', ['-v', 'ON_ERROR_STOP=1', `${url}/restored`], {
      input: execFileSync('pg_dump', [`${url}/shop`]),
    });
  });
  afterAll(() => Promise.all(pools.map((pool) => pool.end())));

  it('makes exclusive claims, and rejects shared ones, where the advisory lock functions are revoked', async () => {
    await open({ user: 'postgres', database: 'postgres' }).query('CREATE DATABASE revoked OWNER app');
    await open({ user: 'postgres', database: 'revoked' }).query(
      'REVOKE EXECUTE ON FUNCTION pg_try_advisory_lock(bigint), pg_advisory_unlock(bigint) FROM PUBLIC',
    );
    const pool = open({ database: 'revoked' });
    await pool.query(`${fence.postgresFenceSql}; ${CONDITIONS}`);
    expect(await transact(pool, [claim(1), 'INSERT INTO accounts VALUES (1)'], 'BEGIN')).toBe(DONE);
    expect(await transact(pool, [MAINTAIN, DEPOSIT], 'BEGIN')).toBe(DONE);
    expect(await transact(pool, [shared(1)], 'BEGIN')).toBe('42501');
  });

  describe.each<[string, string, () => PoolConfig]>([
    ['at READ COMMITTED', 'BEGIN', () => ({})],
    ['at REPEATABLE READ', 'BEGIN ISOLATION LEVEL REPEATABLE READ', () => ({})],
    ['at SERIALIZABLE', 'BEGIN ISOLATION LEVEL SERIALIZABLE', () => ({})],
    ['behind PgBouncer', 'BEGIN', () => ({ port: bouncer() })],
    ['with trigger conditions', 'BEGIN', () => ({ database: 'conditions' })],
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

    it.each([{}, { evictStale: false }])('accepts the claims of fenced and postgresSink with %o', async (options) => {
      const held = { name: 'account/1', grant: { ...unheld(5), signal: new AbortController().signal } };
      await fence.fenced(pool, held, (tx) => tx.query(DEPOSIT), options);
      await fence.createFeedCursors(pool);
      await fence.postgresSink(pool, (tx) => tx.query(DEPOSIT), options).store(held, 0, { kind: 'resync' } as never);
      expect(await balance()).toBe(2);
    });
  });

  describe('in several sessions', () => {
    const REPEATABLE = 'BEGIN ISOLATION LEVEL REPEATABLE READ';
    let observer: Session, a: Session, b: Session, c: Session;
    beforeAll(async () => {
      const session = () => openSession(open({ database: 'conditions', idleTimeoutMillis: 0 }));
      [observer, a, b, c] = await Promise.all([session(), session(), session(), session()]);
    });
    beforeEach(async () => {
      await Promise.all([a, b, c].map((session) => session.run('ROLLBACK')));
      await observer.run(RESET);
    });
    /** Sends `sql`, and resolves with its pending outcome once it waits for a lock. */
    const blocked = async (session: Session, sql: string) => {
      const outcome = session.run(sql);
      await expect.poll(() => observer.value(`SELECT pg_blocking_pids(${session.pid}) <> '{}'`)).toBe(true);
      return { outcome };
    };
    const BALANCE = 'SELECT balance FROM accounts WHERE id = 1';

    it.each(['BEGIN', REPEATABLE])('overlaps the shared claims of a holder after %s', async (begin) => {
      for (const session of [a, b, c]) expect(await session.run(`${begin}; ${shared(1)}`)).toBe(DONE);
      expect(await a.run(`${DEPOSIT}; COMMIT`)).toBe(DONE);
      expect(await b.run(`${shared(1)}; COMMIT`)).toBe(DONE);
    });

    it.each([shared(1, 6), claim(1, 6), MAINTAIN, MAINTAIN_ALL])(
      'lets %s wait for the open shared claims, but not for new ones',
      async (statement) => {
        await a.run(`BEGIN; ${shared(1)}`);
        const successor = await blocked(b, `BEGIN; ${statement}`);
        const late = await blocked(c, `BEGIN; ${shared(1)}`);
        expect(await a.run(`${shared(1)}; ${DEPOSIT}; COMMIT`)).toBe(DONE);
        expect([await successor.outcome, await b.value(BALANCE)]).toEqual([DONE, 1]);
        expect(await b.run(`${MAINTAIN}; ${DEPOSIT}; COMMIT`)).toBe(DONE);
        expect(await late.outcome).toBe(statement.includes('maintenance') ? DONE : STALE);
      },
    );

    it.each([shared(1, 6), claim(1, 6), MAINTAIN])(
      'fails %s if its snapshot lacks the commit of a shared claim',
      async (statement) => {
        await a.run(`BEGIN; ${shared(1)}; ${DEPOSIT}`);
        const successor = await blocked(b, `${REPEATABLE}; ${statement}`);
        await a.run('COMMIT');
        expect(await successor.outcome).toBe('40001');
        expect([await b.run(`ROLLBACK; ${REPEATABLE}; ${statement}`), await b.value(BALANCE)]).toEqual([DONE, 1]);
      },
    );

    it("keeps the gate before it fails a successor, so that the holder's next claim yields to the retry", async () => {
      await a.run(`BEGIN; ${shared(1)}`);
      const successor = await blocked(b, `${REPEATABLE}; ${claim(1, 6)}`);
      const committedAt = performance.now();
      await a.run('COMMIT');
      expect(await successor.outcome).toBe('40001');
      expect(performance.now() - committedAt).toBeGreaterThanOrEqual(50); // a busy machine only adds time
    });

    it.each([MAINTAIN, MAINTAIN_ALL, claim(1)])(
      'pauses a shared claim after %s, so that a successor goes first',
      async (statement) => {
        await a.run(`BEGIN; ${statement}`);
        const late = await blocked(c, `BEGIN; ${shared(1)}`);
        const committedAt = performance.now();
        await a.run('COMMIT');
        expect(await late.outcome).toBe(DONE);
        expect(performance.now() - committedAt).toBeGreaterThanOrEqual(100);
      },
    );

    it('commits the retries of several claims that have waited for one shared claim', async () => {
      const attempt = `${REPEATABLE}; ${claim(1, 6)}; COMMIT`;
      await a.run(`BEGIN; ${shared(1)}`);
      const waiting = [await blocked(b, attempt), await blocked(c, attempt)];
      const outcomes = [b, c].map(async (session, index) => {
        let outcome = await waiting[index]?.outcome;
        for (let count = 0; outcome !== DONE && count < 100; count++)
          outcome = await session.run(`ROLLBACK; ${attempt}`);
        return outcome;
      });
      await a.run('COMMIT');
      expect(await Promise.all(outcomes)).toEqual([DONE, DONE]);
    });

    it("shares the fence after a new holder's first transaction", async () => {
      await a.run(`BEGIN; ${shared(1, 6)}`);
      const others = [await blocked(b, `BEGIN; ${shared(1, 6)}`), await blocked(c, `BEGIN; ${shared(1, 6)}`)];
      await a.run('COMMIT');
      expect(await Promise.all(others.map(({ outcome }) => outcome))).toEqual([DONE, DONE]);
    });

    it.each([MAINTAIN, MAINTAIN_ALL])('loses no write to %s beside a holder that has read', async (statement) => {
      await a.run(`BEGIN; ${claim(1)}; ${BALANCE}`);
      const migration = await blocked(
        b,
        `BEGIN; ${statement}; UPDATE accounts SET balance = balance + 1000 WHERE id = 1`,
      );
      await a.run('UPDATE accounts SET balance = 10 WHERE id = 1; COMMIT');
      await migration.outcome;
      const next = await blocked(a, `BEGIN; ${claim(1)}`);
      await b.run('COMMIT');
      expect([await next.outcome, await a.value(BALANCE)]).toEqual([DONE, 1_010]);
    });

    it('refuses to let the maintenance of all fences wait with a snapshot', async () => {
      await a.run(`BEGIN; ${claim(1)}`);
      expect(await b.run(`${REPEATABLE}; ${MAINTAIN_ALL}`)).toBe('40001');
    });

    it('applies idle_ms to a shared claim', async () => {
      await a.run("BEGIN; SELECT quorate_claim_shared('account/1', 5, 60000)");
      expect(await a.value('SHOW idle_in_transaction_session_timeout')).toBe('1min');
    });

    it('holds no advisory lock for an exclusive claim, which would limit their number', async () => {
      await a.run(`BEGIN; ${claim(1)}; ${claim(2)}`);
      expect(
        await a.value("SELECT count(*)::int FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"),
      ).toBe(0);
    });

    it('guards a renamed, composite key without reading a large value', async () => {
      const BLOCKS = "SELECT pg_stat_get_xact_blocks_fetched(reltoastrelid)::int FROM pg_class WHERE relname = 'pages'";
      await a.run(`BEGIN; CREATE TABLE pages (site int, id int, views int, body text);
        INSERT INTO pages SELECT 1, 2, 0, string_agg(md5(n::text), '') FROM generate_series(1, 10000) AS n;
        CREATE TRIGGER fence_old AFTER UPDATE ON pages FOR EACH ROW
          WHEN (NOT quorate_claimed('page/' || OLD.site || '/' || OLD.id)) EXECUTE FUNCTION quorate_reject();
        ALTER TABLE pages RENAME id TO number; SAVEPOINT s`);
      const VIEW = 'UPDATE pages SET views = views + 1';
      await expect(a.value(VIEW)).rejects.toThrow("UPDATE on pages needs the fence 'page/1/2'");
      await a.run("ROLLBACK TO s; SELECT quorate_claim('page/1/2', 1)");
      const before = await a.value(BLOCKS);
      expect([await a.run(VIEW), await a.value(BLOCKS)]).toEqual([DONE, before]);
    });
  });

  it('upgrades an installation of 0.8.0 while a holder writes', async () => {
    const [migrator, holder] = [open({ database: 'upgraded' }), open({ database: 'upgraded', idleTimeoutMillis: 0 })];
    const released = readFileSync(new URL('../../../testdata/released/7f2a11ac/fence.sql', import.meta.url), 'utf8');
    await migrator.query(`${released}; ${TABLES}; ${RESET}`);
    await holder.query(`BEGIN; ${claim(1, 6)}; ${DEPOSIT}`);
    await migrator.query(fence.postgresFenceSql);
    await holder.query(`${DEPOSIT}; COMMIT`);
    const outcomes = [];
    for (const statements of [[claim(1)], [DEPOSIT], [shared(1, 6), DEPOSIT], [MAINTAIN_ALL, DEPOSIT]])
      outcomes.push(await transact(holder, statements));
    expect(outcomes).toEqual([STALE, UNCLAIMED, DONE, DONE]);
    expect((await holder.query('SELECT balance FROM accounts WHERE id = 1')).rows).toEqual([{ balance: 4 }]);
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
      [true, 409, expect.stringContaining("token 4 is stale: the fence 'account/1' has seen a higher token, 5")],
      [
        false,
        undefined,
        expect.stringMatching(/quorate_claim\('account\/1', token\).*quorate_maintenance\('account\/1'\)/),
      ],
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
