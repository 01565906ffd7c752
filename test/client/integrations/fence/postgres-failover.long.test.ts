import { readFile } from 'node:fs/promises';
import type { Pool, PoolConfig } from 'pg';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { needsNightly } from '../../../harness/requirements.ts';
import { QuorateError } from '../../../../client/index.ts';
import { createFeedCursors, createFences, fenced, postgresSink } from '../../../../client/integrations/fence/index.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { startHolder, testLoss } from './lost-holder.ts';
import { createRegisters, openPool } from './postgres-register.ts';
import { unheld } from './two-holders.ts';

const TERMINATED = { code: '57P01' };

describe.skipIf(!requireDatabase('postgres', 'pgbouncer'))('failover of a PostgreSQL fence', () => {
  const port = useDatabase('postgres');
  const bouncer = useDatabase('pgbouncer', port);
  const pools: Pool[] = [];
  let name = '';
  const open = (config: PoolConfig = {}): Pool => {
    const pool = openPool(port(), { user: 'app', max: 1, ...config });
    pools.push(pool);
    return pool;
  };
  const start = (token: number, config?: PoolConfig) => startHolder(open(config), name, token);
  const hold = async (token: number, config?: PoolConfig) => {
    const holder = start(token, config);
    return { ...holder, tx: await holder.entered };
  };
  const untilBlocked = (pool = open()) =>
    expect.poll(async () => (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount).toBe(1);

  /** Runs the guide's SQL up to the claim, and returns the remaining statements. */
  async function claimByHand(token: number) {
    const guide = await readFile(new URL('../../../../docs/guides/other-languages.md', import.meta.url), 'utf8');
    const statements = /## Evictable holders[^]*?```sql\n([^`]*)/.exec(guide)?.[1]?.split(';') ?? [];
    const connection = (await open().connect()).on('error', () => undefined);
    try {
      for (const sql of statements.slice(0, 4)) await connection.query(sql, sql.includes('$1') ? [name, token] : []);
    } finally {
      // The pool has no other user.
      connection.release();
    }
    return { exit: () => connection.query(statements[4] ?? ''), commit: () => connection.query(statements[5] ?? '') };
  }

  beforeAll(async () => {
    const admin = open({ user: 'postgres', database: 'template1' });
    await admin.query('CREATE ROLE app LOGIN; CREATE ROLE other LOGIN; CREATE ROLE owners ROLE app');
    const owner = openPool(port());
    await owner.query('CREATE SCHEMA aside AUTHORIZATION app; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO public');
    await createFeedCursors(owner);
    await createRegisters(owner);
    await owner.end();
    // The copy's table has the same OID.
    await admin.query('CREATE DATABASE twin TEMPLATE postgres');
    await createFences(open({ options: '-c search_path=aside' }));
  });
  beforeEach(() => void (name = crypto.randomUUID()));
  afterEach(() => Promise.all(pools.splice(0).map((pool) => pool.end())));

  describe.each([{}, { evictStale: false }])('with the options %o', (options) => {
    testLoss((max) => open({ max }), options);
  });

  it.each([
    ['read committed', 1, 2],
    ['repeatable read', 2 ** 31 - 1, 2 ** 31],
    ['serializable', 2 ** 53 - 2, 2 ** 53 - 1],
  ] as const)('evicts at %s the token %d for %d', async (isolationLevel, lower, higher) => {
    const old = await hold(lower);
    await old.tx.query('INSERT INTO registers VALUES ($1, 1)', [name]);
    const next = startHolder(open(), name, higher, { isolationLevel });
    await (await next.entered).query('INSERT INTO registers VALUES ($1, 2)', [name]);
    await next.warns('evictStale terminated');
    expect([await next.finish(), await old.finish()]).toMatchObject(['committed', TERMINATED]);
  });

  it('evicts a running statement, and reports GRANT_LOST to a holder whose lease has expired', async () => {
    const old = await hold(1);
    const running = old.tx.query('SELECT pg_sleep(600)').catch((error: unknown) => error);
    expect([await start(2).finish(), await running]).toMatchObject(['committed', TERMINATED]);
    old.grant.assertHeld = () => {
      throw new QuorateError('GRANT_LOST');
    };
    expect(await old.finish()).toMatchObject({ code: 'GRANT_LOST' });
  });

  it('evicts behind PgBouncer', async () => {
    const old = await hold(1, { port: bouncer() });
    expect([await start(2, { port: bouncer() }).finish(), await old.finish()]).toMatchObject(['committed', TERMINATED]);
  });

  it('spares other names, schemas and databases', async () => {
    const others = [
      start(1, { database: 'twin' }),
      start(1, { options: '-c search_path=aside' }),
      startHolder(open(), 'x', 1),
    ];
    await Promise.all(others.map(({ entered }) => entered));
    const old = await hold(1);
    expect([await start(2).finish(), await old.finish()]).toMatchObject(['committed', TERMINATED]);
    for (const other of others) expect(await other.finish()).toBe('committed');
  });

  it('spares an equal or higher token', async () => {
    const holder = await hold(5);
    const [same, lower] = [start(5), start(4, { lock_timeout: 100 })];
    expect(await lower.finish()).toMatchObject({ code: '55P03' });
    await same.warns('has waited');
    expect([await holder.finish(), await same.finish()]).toEqual(['committed', 'committed']);
  });

  it("spares a migration on a former holder's connection, and keeps the connection's timeouts", async () => {
    const pool = open({ lock_timeout: 120_000 });
    const shown = await fenced(pool, { name, grant: unheld(1) }, (tx) => tx.query('SHOW lock_timeout'));
    expect(shown.rows).toEqual([{ lock_timeout: '2min' }]);
    await pool.query('BEGIN; LOCK TABLE fences');
    expect(await start(2, { statement_timeout: 2_000 }).finish()).toMatchObject({ code: '55P03' });
    expect((await pool.query('COMMIT')).command).toBe('COMMIT');
  });

  it('evicts a session of its login role after SET ROLE, and keeps the role', async () => {
    const config = { options: '-c role=owners', lock_timeout: 2_000 };
    const old = await hold(1, config);
    const claim = { name, grant: unheld(2) };
    const shown = await fenced(open(config), claim, (tx) => tx.query('SHOW role')).catch(String);
    expect([shown, await old.finish()]).toMatchObject([{ rows: [{ role: 'owners' }] }, TERMINATED]);
  });

  it('waits longer than query_timeout behind a healthy transaction only with evictStale: true', async () => {
    const old = await hold(1);
    const same = startHolder(open({ query_timeout: 5_000 }), name, 1, { evictStale: true });
    const limited = start(1, { query_timeout: 5_000 });
    expect(await limited.finish()).toMatchObject({ code: '55P03' });
    await old.tx.query('SELECT pg_sleep(2)');
    expect([await old.finish(), await same.finish()]).toEqual(['committed', 'committed']);
  });

  it.runIf(needsNightly())('evicts within a query_timeout below a second', async () => {
    const old = await hold(1);
    const next = start(2, { query_timeout: 900 });
    expect([await next.finish(), await old.finish()]).toMatchObject(['committed', TERMINATED]);
  });

  it('warns and waits without the permission', async () => {
    const old = await hold(1);
    const next = start(2, { user: 'other' });
    await next.warns('grant pg_signal_backend');
    expect([await old.finish(), await next.finish()]).toEqual(['committed', 'committed']);
  });

  it.each([
    'FUNCTION pg_advisory_xact_lock_shared(int, int)',
    'FUNCTION pg_advisory_xact_lock(int, int)',
    'TABLE pg_locks',
  ])('waits and commits without the permission for the %s, unless evictStale is true', async (object) => {
    const admin = open({ user: 'postgres', database: 'twin' });
    await admin.query(`REVOKE ALL ON ${object} FROM PUBLIC`);
    try {
      const old = await hold(1, { database: 'twin' });
      const required = startHolder(open({ database: 'twin' }), name, 2, { evictStale: true });
      expect(await required.finish()).toMatchObject({ code: '42501' });
      const next = start(2, { database: 'twin' });
      await next.warns('which this connection cannot use');
      expect([await old.finish(), await next.finish()]).toEqual(['committed', 'committed']);
    } finally {
      await admin.query(`GRANT ${object.startsWith('TABLE') ? 'SELECT' : 'EXECUTE'} ON ${object} TO PUBLIC`);
    }
  });

  it('evicts after a call that preceded the creation of the table', async () => {
    const pool = open({ options: '-c search_path=later' });
    expect(await startHolder(pool, name, 1).finish()).toMatchObject({ code: '42P01' });
    await open({ user: 'postgres' }).query('CREATE SCHEMA later AUTHORIZATION app');
    await createFences(pool);
    const old = await hold(1, { options: '-c search_path=later' });
    expect([await startHolder(pool, name, 2).finish(), await old.finish()]).toMatchObject(['committed', TERMINATED]);
  });

  it("evicts holders that run the guide's SQL, including one that waits for the row", async () => {
    const first = await claimByHand(1);
    const waiting = claimByHand(2);
    waiting.catch(() => undefined);
    await untilBlocked();
    expect(await start(3).finish()).toBe('committed');
    await expect(first.commit()).rejects.toThrow(/terminat|not queryable|EPIPE|ECONNRESET/);
    await expect(waiting.then(({ commit }) => commit())).rejects.toThrow(/terminat|not queryable|EPIPE|ECONNRESET/);
  });

  it('spares a transaction that has begun to end', async () => {
    const old = await claimByHand(1);
    await old.exit();
    expect(await start(2, { lock_timeout: 100 }).finish()).toMatchObject({ code: '55P03' });
    expect((await old.commit()).command).toBe('COMMIT');
  });

  it.each(['SELECT 1', 'SELECT 1 / 0'])('keeps its connection during an eviction, after %s', async (sql) => {
    const [pool, evictor] = [open(), open()];
    const { rows } = await pool.query('SELECT pg_backend_pid() AS pid');
    await evictor.query("SELECT pg_advisory_lock(hashtext('quorate fence exit'), $1)", [rows[0].pid]);
    const ending = fenced(pool, { name, grant: unheld(1) }, (tx) => tx.query(sql)).catch(String);
    await untilBlocked();
    await evictor.query('SELECT pg_advisory_unlock_all()');
    await ending;
    expect(pool.idleCount).toBe(1);
  });

  it('evicts for postgresSink', async () => {
    const old = await hold(1);
    const grant = { ...unheld(2), signal: new AbortController().signal };
    expect(await postgresSink(open(), () => undefined).load({ name, grant })).toBe(0);
    expect(await old.finish()).toMatchObject(TERMINATED);
  });
});
