/** Runs the programs of docs/guides/orms.md, and the fence in each library, from the packed package on real databases. */
import { execFile } from 'node:child_process';
import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { type Pool as MysqlPool, createConnection, createPool } from 'mysql2/promise';
import type { Pool, PoolClient } from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { isNightly } from '../../../harness/seed.ts';
import { fenced, postgresFenceSql } from '../../../../client/integrations/fence/index.ts';
import { useMembers } from '../../../harness/etcd.ts';
import { needsLinux } from '../../../harness/requirements.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';
import { unheld } from './two-holders.ts';
import { codeBlock, guide, sections } from './orms/guide.ts';
import { INSTALL_TIMEOUT_MS, fixtureFolder, generatePrisma, installOrms } from './orms/install.ts';
import { type Service, TTL_MS, startService } from './orms/service.ts';

const LIBRARIES = ['drizzle', 'prisma', 'kysely', 'typeorm', 'postgresjs', 'knex'];
const MAX_FAILOVER_MS = TTL_MS + (isNightly ? 10_000 : 60_000);
const EMPTY_SCHEMA = 'DROP SCHEMA public CASCADE; CREATE SCHEMA public';
const DROP_GUARD = 'DROP TRIGGER fence_old ON accounts; DROP TRIGGER fence_new ON accounts';
const stale = { isLockLost: true, status: 409, error: expect.stringContaining('QF001') };
const unclaimed = { isLockLost: false, error: expect.stringContaining('QF002') };

describe.runIf(needsLinux() && requireDatabase('postgres', 'mariadb'))('fencing with an ORM', () => {
  const cluster = useMembers('quorate', 1);
  const postgres = useDatabase('postgres');
  const mariadb = useDatabase('mariadb');
  let project = '';
  let pool: Pool;

  const endpoint = () => cluster().endpoints[0] ?? '';
  const write = (file: string, text: string) => writeFile(join(project, file), text);
  const run = (command: string, ...args: string[]) =>
    promisify(execFile)(command, args, { cwd: project, timeout: 120_000 });
  const runProgram = (name: string) => run(process.execPath, `${name}.ts`);
  const balances = async () =>
    (await pool.query('SELECT balance FROM accounts ORDER BY id')).rows.map((row) => row.balance);
  const programOf = (name: string) =>
    codeBlock('ts', name)
      .replace('127.0.0.1:2379', endpoint())
      .replace(':5432/', `:${postgres()}/`)
      .replace(':3306/', `:${mariadb()}/`);
  const setupOf = (name: string) => programOf(name).replace(/const client = .*/s, 'export { db };');

  beforeAll(async () => {
    pool = openPool(postgres());
    project = await mkdtemp(join(tmpdir(), 'quorate-orms-'));
    await installOrms(project);
    await generatePrisma(project, codeBlock('prisma'));
    for (const name of sections.keys()) await write(`${name}.ts`, programOf(name));
    for (const name of LIBRARIES) await write(`${name}-setup.ts`, setupOf(name));
    for (const file of ['libraries.ts', 'service.ts', 'prisma-migrate.mjs']) {
      await copyFile(join(fixtureFolder, file), join(project, file));
    }
  }, INSTALL_TIMEOUT_MS);
  beforeEach(async () => {
    for (const sql of [EMPTY_SCHEMA, postgresFenceSql, codeBlock('sql')]) await pool.query(sql);
  });
  afterAll(async () => {
    await pool.end();
    await rm(project, { recursive: true, force: true });
  });

  it('tests every library and migration call of the guide', async () => {
    expect([...sections.keys()]).toEqual([...LIBRARIES, 'mysql']);
    const tested = await readFile(join(fixtureFolder, 'libraries.ts'), 'utf8');
    const calls = /[\w.$]+\(postgresFenceSql[\w.()]+/g;
    expect(guide.match(calls)).toEqual([...(tested.match(calls) ?? [])]);
  });

  it('compiles the programs', async () => {
    const checks = { noEmit: true, strict: true, skipLibCheck: true, allowImportingTsExtensions: true };
    const compilerOptions = { module: 'nodenext', types: ['node'], ...checks };
    await write('tsconfig.json', JSON.stringify({ compilerOptions }));
    const tsc = resolve(import.meta.dirname, '../../../../node_modules/.bin/tsc');
    expect(await run(tsc).catch((error: { stdout: string }) => error.stdout)).toEqual({ stdout: '', stderr: '' });
  });

  describe.each(LIBRARIES)('%s', (library) => {
    let service: Service;
    beforeAll(async () => {
      service = await startService(project, library, endpoint());
    });
    afterAll(() => service.stop());

    /** Lets a second process freeze in `action`, and thaws it after `service` has deposited as its successor. */
    async function overtake(action: string): Promise<{ holder: Service; outcome: unknown }> {
      await pool.query(DROP_GUARD); // the claim must suffice
      const holder = await startService(project, library, endpoint());
      onTestFinished(() => holder.stop());
      const outcome = holder.run(action);
      await expect.poll(() => holder.isFrozen()).toBe(true);
      const frozenAt = performance.now();
      expect(await service.run('lockAndDeposit')).toBe('resolved');
      expect(performance.now() - frozenAt).toBeLessThan(MAX_FAILOVER_MS);
      holder.thaw();
      return { holder, outcome: await outcome };
    }

    it('runs the migration twice, and then the program of the guide', async () => {
      await pool.query(EMPTY_SCHEMA);
      expect([await service.run('migrate'), await service.run('migrate')]).toEqual(['resolved', 'resolved']);
      await pool.query(codeBlock('sql'));
      expect(await runProgram(library)).toEqual({ stdout: '', stderr: '' });
      expect(await balances()).toEqual([110, 100]);
    });

    it.each([2, 2 ** 31, Number.MAX_SAFE_INTEGER])('reports a token below %d as a lost lock', async (token) => {
      expect(await service.run('deposit', token)).toBe('resolved');
      expect(await service.run('deposit', token - 1)).toEqual(stale);
      expect((await pool.query('SELECT token FROM fences')).rows).toEqual([{ token: String(token) }]);
      expect(await balances()).toEqual([110, 100]);
    });

    it.each(['omitClaim', 'useSecondConnection'])('rejects the write of %s, and reports no loss', async (action) => {
      expect(await service.run('deposit', 1)).toBe('resolved');
      expect(await service.run(action, 1)).toEqual(unclaimed);
      expect(await balances()).toEqual([110, 100]);
    });

    it('commits nothing after a swallowed stale claim', async () => {
      await service.run('swallowErrors', 2);
      expect(await balances()).toEqual([100, 120]);
      await pool.query("DELETE FROM fences WHERE name = 'account/2'");
      const isSilent = (await service.run('swallowErrors', 1)) === 'resolved';
      expect(isSilent).toBe(library !== 'kysely' && library !== 'postgresjs');
      expect(await balances()).toEqual([100, 120]);
    });

    // Kysely's transaction callback has no nested form.
    it.each(library === 'kysely' ? [] : [library])(
      'continues after a swallowed stale claim in a nested transaction',
      async () => {
        expect(await service.run('deposit', 2)).toBe('resolved');
        expect(await service.run('swallowNestedError', 1)).toEqual(unclaimed);
        await pool.query(DROP_GUARD);
        expect(await service.run('swallowNestedError', 1)).toBe('resolved');
        expect(await balances()).toEqual([120, 100]);
      },
    );

    it('claims two fences under a multi-lock', async () => {
      expect(await service.run('transfer')).toBe('resolved');
      expect(await balances()).toEqual([90, 110]);
    });

    it('is rejected by fenced, with a reference to the guide', async () => {
      expect(await service.run('callFenced', 1)).toMatchObject({
        error: expect.stringContaining('docs/guides/orms.md'),
      });
    });

    it.each(['freezeBeforeClaim', 'freezeBeforeWrite', 'freezeBeforeCommit'])(
      'commits only the successor of %s, and the thawed holder can lock again',
      async (action) => {
        const { holder, outcome } = await overtake(action);
        expect(outcome).toHaveProperty('error');
        if (action === 'freezeBeforeClaim') expect(outcome).toMatchObject({ isLockLost: true });
        expect(await balances()).toEqual([110, 100]);
        expect(await holder.run('lockAndDeposit')).toBe('resolved');
        expect(await balances()).toEqual([120, 100]);
      },
    );

    it.each(codeBlock('ts', library).match(/^pool.on\('connect'.*;/gm) ?? [])(
      'crashes without %s',
      async (listener) => {
        await write(`${library}-setup.ts`, setupOf(library).replace(listener, ''));
        onTestFinished(() => write(`${library}-setup.ts`, setupOf(library)));
        const { outcome } = await overtake('freezeBeforeWrite');
        expect(outcome).toEqual({ crash: expect.stringContaining("Unhandled 'error' event") });
      },
    );
  });

  describe('migrations', () => {
    const url = () => `postgres://postgres@127.0.0.1:${postgres()}/postgres`;
    const CLAIM = "SELECT quorate_claim('account/1', 5)";
    const waiters = async () => (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount;
    const untilWaiters = (count: number) => expect.poll(waiters, { timeout: 60_000 }).toBe(count);

    async function openSession(): Promise<PoolClient> {
      const session = await pool.connect();
      onTestFinished(() => session.release(true));
      return session;
    }

    async function migratePrisma(sql: string): Promise<unknown> {
      await write('migration.sql', sql);
      return run(process.execPath, 'prisma-migrate.mjs', url(), 'migration.sql');
    }

    async function migrateKnex(...migrations: string[]): Promise<unknown> {
      await rm(join(project, 'migrations'), { recursive: true, force: true });
      await mkdir(join(project, 'migrations'));
      for (const [index, code] of migrations.entries()) await write(`migrations/${index}.mjs`, code);
      const config = { client: 'pg', connection: url(), migrations: { loadExtensions: ['.mjs'] } };
      await write('knexfile.mjs', `export default ${JSON.stringify(config)};`);
      return run('node_modules/.bin/knex', 'migrate:latest', '--knexfile', 'knexfile.mjs');
    }
    const knexMigration = (sql: string) => `export const up = (db) => db.raw("${sql}"); export const down = up;`;
    const ALTER = 'ALTER TABLE accounts ADD COLUMN notes text';

    it.each([
      ['Prisma Migrate', () => migratePrisma(codeBlock('sql', 'prisma'))],
      ['Knex', () => migrateKnex(knexMigration(`SELECT quorate_maintenance(); ${ALTER}`), codeBlock('js', 'knex'))],
    ])('of %s wait for a holder that has read, and lose no write', async (_tool, migrate) => {
      const [holder, next] = [await openSession(), await openSession()];
      await holder.query(`BEGIN; ${CLAIM}`);
      const { balance } = (await holder.query('SELECT balance FROM accounts WHERE id = 1')).rows[0];
      const migration = migrate();
      await untilWaiters(1);
      const deposit = next.query(`${CLAIM}; UPDATE accounts SET balance = balance * 2 WHERE id = 1`);
      await untilWaiters(2);
      await holder.query(`UPDATE accounts SET balance = ${balance + 10} WHERE id = 1; COMMIT`);
      await Promise.all([migration, deposit]);
      expect(await balances()).toEqual([(100 + 10 + 1_000) * 2, 1_100]);
      expect((await pool.query('TABLE fences')).rows).toEqual([{ name: 'account/1', token: '5' }]);
      await expect(pool.query('DELETE FROM accounts')).rejects.toMatchObject({ code: 'QF002' });
    });

    it.each([
      ['Prisma Migrate', () => migratePrisma(codeBlock('sql', 'prisma'))],
      ['Knex', () => migrateKnex(codeBlock('js', 'knex'))],
    ])('of %s give up if a claim stays open', async (_tool, migrate) => {
      const holder = await openSession();
      await holder.query("BEGIN; SELECT quorate_claim('account/1', 5, 60000)");
      await expect(migrate()).rejects.toThrow('lock timeout');
      expect(await balances()).toEqual([100, 100]);
    });

    it('of Prisma Migrate are rejected without BEGIN and COMMIT', async () => {
      const sql = codeBlock('sql', 'prisma').replaceAll(/^(BEGIN|COMMIT);$/gm, '');
      await expect(migratePrisma(sql)).rejects.toThrow('UPDATE on accounts needs the fence');
      expect(await balances()).toEqual([100, 100]);
    });

    it('of Knex keep claims waiting until the last one has ended', async () => {
      const [blocker, holder] = [await openSession(), await openSession()];
      await blocker.query('SELECT pg_advisory_lock(1)');
      const migration = migrateKnex(codeBlock('js', 'knex'), knexMigration('SELECT pg_advisory_xact_lock(1)'));
      await untilWaiters(1);
      const claim = holder.query(CLAIM);
      await untilWaiters(2);
      await blocker.query('SELECT pg_advisory_unlock(1)');
      await Promise.all([migration, claim]);
      expect(await balances()).toEqual([1_100, 1_100]);
    });

    it('of Knex can deadlock with a holder if one alters the table before the maintenance', async () => {
      const holder = await openSession();
      await holder.query(`BEGIN; ${CLAIM}`);
      const migration = migrateKnex(knexMigration(ALTER), codeBlock('js', 'knex')).catch(String);
      await untilWaiters(1);
      const read = await holder.query('TABLE accounts; COMMIT').catch(String);
      expect(JSON.stringify([read, await migration])).toContain('deadlock detected');
    });
  });

  it("finds the claim in the schema of Prisma's adapter only by its qualified name", async () => {
    await pool.query(`${EMPTY_SCHEMA}; CREATE SCHEMA shop; SET LOCAL search_path = shop;
      ${postgresFenceSql} ${codeBlock('sql')}`);
    onTestFinished(async () => {
      await pool.query('DROP SCHEMA shop CASCADE');
    });
    const program = programOf('prisma').replace(/(new PrismaPg\(.*)\);/, "$1, { schema: 'shop' });");
    await write('schema.mts', program);
    await expect(run(process.execPath, 'schema.mts')).rejects.toThrow(/function quorate_claim.* does not exist/);
    await write('schema.mts', program.replace('quorate_claim', 'shop.quorate_claim'));
    await run(process.execPath, 'schema.mts');
    expect((await pool.query('SELECT balance FROM shop.accounts WHERE id = 1')).rows).toEqual([{ balance: 110 }]);
  });

  describe('drizzle-kit push', () => {
    async function push(option = ''): Promise<void> {
      const credentials = `dbCredentials: { url: 'postgres://postgres@127.0.0.1:${postgres()}/postgres' }`;
      await write(
        'drizzle.config.ts',
        `export default { dialect: 'postgresql', schema: 'drizzle-setup.ts', ${credentials}, ${option} };`,
      );
      expect((await run('node_modules/.bin/drizzle-kit', 'push', '--force')).stdout).toMatch(
        /Changes applied|No changes/,
      );
    }

    it('drops fences by default', async () => {
      await push();
      await expect(pool.query('TABLE fences')).rejects.toThrow('does not exist');
    });

    it('keeps the claim and the guard with the option of the guide', async () => {
      await push(/`(tablesFilter.*?)`/.exec(guide)?.[1]);
      await runProgram('drizzle');
      await expect(pool.query('DELETE FROM accounts')).rejects.toMatchObject({ code: 'QF002' });
    });
  });

  describe('the MySQL program', () => {
    let shop: MysqlPool;
    const claim = (token: number, body = async (): Promise<unknown> => undefined) =>
      fenced(shop, { name: 'account/1', grant: unheld(token) }, body);
    const valueOf = async (sql: string) =>
      ((await shop.query({ sql, rowsAsArray: true }))[0] as unknown as [[number]])[0][0];

    beforeEach(async () => {
      const server = { host: '127.0.0.1', port: mariadb(), user: 'root' };
      const connection = await createConnection({ ...server, multipleStatements: true });
      await connection.query(`CREATE OR REPLACE DATABASE shop; USE shop; ${codeBlock('sql', 'mysql')}
        CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts VALUES (1, 100)`);
      await connection.end();
      shop = createPool({ ...server, database: 'shop' });
      return () => shop.end();
    });

    it('creates and raises the mark that fenced checks', async () => {
      await runProgram('mysql');
      const first = await valueOf('SELECT token FROM fences');
      await claim(first);
      await runProgram('mysql');
      await expect(claim(first)).rejects.toMatchObject({ code: 'FENCED' });
      expect(await valueOf('SELECT balance FROM accounts')).toBe(120);
    });

    it('waits for the open transaction of a newer holder, and then writes nothing', async () => {
      const waiting = "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'INSERT INTO fences%'";
      let program: Promise<unknown> | undefined;
      await claim(Number.MAX_SAFE_INTEGER, async () => {
        program = runProgram('mysql').catch(String);
        await expect.poll(() => valueOf(waiting)).toBe(1);
      });
      expect(await program).toContain('Error: a newer holder');
      expect(await valueOf('SELECT token FROM fences')).toBe(Number.MAX_SAFE_INTEGER);
      expect(await valueOf('SELECT balance FROM accounts')).toBe(100);
    });
  });
});
