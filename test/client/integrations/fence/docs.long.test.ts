/** Compiles the examples of the guides that use databases, and runs them unchanged against a member and real databases. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { linkPackages } from '../../../harness/package.ts';
import { runnableBlocks } from '../../doc-blocks.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';

const run = promisify(execFile);
const root = resolve(import.meta.dirname, '../../../..');
const blocks = await runnableBlocks('databases');
const baseNameOf = (name: string): string => name.replaceAll(/\W/g, '-');

describe.skipIf(!requirePeer('quorate') || !requireDatabase('postgres', 'redis'))(
  'the fencing examples in the docs',
  () => {
    const cluster = useMembers('quorate', 1);
    const postgres = useDatabase('postgres');

    const redis = useDatabase('redis');
    let folder = '';

    beforeAll(async () => {
      folder = await mkdtemp(join(tmpdir(), 'quorate-examples-'));
      await linkPackages(folder);
      await symlink(root, join(folder, 'node_modules/quorate'));
      await writeFile(join(folder, 'package.json'), '{ "type": "module" }');
      for (const { name, code } of blocks) {
        const text = code
          .replaceAll('127.0.0.1:2379', cluster().endpoints[0] ?? '')
          .replaceAll('127.0.0.1:5432', `127.0.0.1:${postgres()}`)

          .replaceAll('127.0.0.1:6379', `127.0.0.1:${redis()}`);
        await writeFile(join(folder, `${baseNameOf(name)}.mts`), text);
        const compiled = await transform(text, { loader: 'ts', target: 'node26' });
        await writeFile(join(folder, `${baseNameOf(name)}.mjs`), compiled.code);
      }
    });
    afterAll(() => rm(folder, { recursive: true, force: true }));

    it('cover PostgreSQL, Redis and feeds', () => {
      expect(blocks.length).toBeGreaterThanOrEqual(4);
    });

    it('listen for the errors of every pg pool and Redis client', () => {
      const unguarded = blocks.filter(({ code }) =>
        [...code.matchAll(/(\w+) = new (?:Pool|Redis)\(/g)].some(([, name]) => !code.includes(`${name}.on('error'`)),
      );
      expect(unguarded.map(({ name }) => name)).toEqual([]);
    });

    it('compile', async () => {
      const compilerOptions = {
        module: 'nodenext',
        target: 'es2023',
        lib: ['es2023'],
        types: ['node'],
        noEmit: true,
        strict: true,
        exactOptionalPropertyTypes: true,
        noUncheckedIndexedAccess: true,
        skipLibCheck: true,
      };
      await writeFile(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.mts'] }));
      const tsc = join(root, 'node_modules/.bin/tsc');
      const { stdout } = await run(tsc, ['-p', '.', '--pretty', 'false'], { cwd: folder }).catch(
        (error: { stdout: string }) => error,
      );
      expect(stdout).toBe('');
    });

    it.each(blocks)('$name runs without errors', async ({ name }) => {
      const args = [`${baseNameOf(name)}.mjs`];
      const { stderr } = await run(process.execPath, args, { cwd: folder, timeout: 120_000 });
      expect(stderr).toBe('');
    });

    it('have SQL that runs on the tables of the examples', async () => {
      const pool = openPool(postgres());
      onTestFinished(() => pool.end());
      const guide = await readFile(join(root, 'docs/guides/fencing.md'), 'utf8');
      for (const [, sql = ''] of guide.matchAll(/<!-- docs: sql -->\n```sql\n([^`]*)/g)) await pool.query(sql);
      expect((await pool.query('SELECT balance FROM wallets')).rows).toEqual([{ balance: 10_000 }]);
      expect((await pool.query("SELECT token FROM fences WHERE name = 'settlement'")).rows).toEqual([{ token: '42' }]);
    });

    it('have migrations that give up instead of deadlocking with nested shared claims', async () => {
      const pool = openPool(postgres());
      const [outer, migrator] = [await pool.connect(), await pool.connect()];
      onTestFinished(async () => {
        for (const session of [outer, migrator]) session.release(true);
        await pool.end();
      });
      const guide = await readFile(join(root, 'docs/guides/fencing.md'), 'utf8');
      const migrations = guide.match(/^BEGIN;\n(?:SET.*\n)?SELECT quorate_maintenance[^]*?COMMIT;/gm) ?? [];
      expect(migrations).toHaveLength(2);
      const claim = "SELECT quorate_claim_shared('wallet/1', 1000000, 10000)";
      await pool.query(claim);
      for (const migration of migrations) {
        await outer.query(`BEGIN; ${claim}`);
        const migrated = migrator.query(migration).catch((error: unknown) => error);
        const waiters = async () => (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount;
        await expect.poll(waiters).toBe(1);
        await pool.query(`BEGIN; ${claim}; COMMIT`);
        await outer.query('COMMIT');
        expect(await migrated).toMatchObject({ code: '55P03' });
        await migrator.query('ROLLBACK');
      }
    });

    it('resume a feed after PostgreSQL has terminated its connection', async () => {
      const pool = openPool(postgres());
      const client = await connect(cluster().endpoints[0] ?? '', { timeout: 60_000 });
      onTestFinished(() => client.close().then(() => pool.end()));
      await client.kv.delete('feed/sql/cursor');
      await pool.query(`
        DROP TABLE IF EXISTS products;
        CREATE SEQUENCE inserts;
        CREATE TABLE products (key text PRIMARY KEY, value text,
          terminated bool DEFAULT CASE WHEN nextval('inserts') = 1 THEN pg_terminate_backend(pg_backend_pid()) END)`);
      const name = blocks.find(({ code }) => code.includes('postgresSink'))?.name ?? '';
      const { stderr } = await run(process.execPath, [`${baseNameOf(name)}.mjs`], { cwd: folder, timeout: 120_000 });
      expect(stderr).toContain('terminat');
    });
  },
);
