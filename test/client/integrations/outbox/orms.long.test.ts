/** Uses the outbox of the packed package through Prisma, Drizzle and PgBouncer in transaction mode, without a superuser. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Pool } from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { type RunningProcess, startProcess } from '../../../harness/process.ts';
import { requireDatabase, useDatabase } from '../fence/databases.ts';
import { codeBlock } from '../fence/orms/guide.ts';
import { fixtureFolder, generatePrisma, INSTALL_TIMEOUT_MS, installOrms } from '../fence/orms/install.ts';
import { openPool } from '../fence/postgres-register.ts';
import { blocksOf, outputOf } from '../frameworks/programs.ts';

const LIBRARIES = ['drizzle', 'prisma'];
const [, OWN_SCHEMA = ''] = blocksOf('outbox', 'sql');
/** `jsonb` would change the order, the spaces and the number, and drop the repeated name. */
const VALUE = `{"z": 1.50,  "a": "it's \\\\ $1 ü😀", "z": 2}`;

describe.runIf(requirePeer('quorate') && requireDatabase('postgres', 'pgbouncer'))('the outbox with an ORM', () => {
  const members = useMembers('quorate', 1);
  const postgres = useDatabase('postgres');
  const bouncer = useDatabase('pgbouncer', postgres);
  let project = '';
  let pool: Pool;
  let client: Client;
  let namespace = '';

  const url = () => `postgres://app@127.0.0.1:${bouncer()}/shop`;
  const write = (file: string, text: string) => writeFile(join(project, file), text);
  const run = (command: string, ...args: string[]) =>
    promisify(execFile)(command, args, { cwd: project, timeout: 120_000 });
  const act = (library: string, action: string) => run(process.execPath, 'outbox.ts', library, action, VALUE);
  const untilDrained = () => expect.poll(async () => (await pool.query('TABLE quorate_outbox')).rows).toEqual([]);
  const balance = async () => (await pool.query('SELECT balance FROM accounts')).rows[0].balance;
  const textsOf = (...keys: string[]) => Promise.all(keys.map(async (key) => (await client.kv.get(key))?.text()));
  const textQueue = (name: string) =>
    client.queue<string>(name, {
      codec: { encode: (text) => Buffer.from(String(text)), decode: (bytes) => Buffer.from(bytes).toString() },
    });

  async function startRelay(): Promise<RunningProcess> {
    const args = [join(project, 'relay.ts'), url(), members().endpoints.join(), namespace];
    const relay = await startProcess({ command: process.execPath, args, logFile: join(project, randomUUID()) });
    onTestFinished(() => relay.signal('SIGKILL'));
    return relay;
  }

  beforeAll(async () => {
    const admin = openPool(postgres());
    for (const sql of ['CREATE ROLE app LOGIN', 'CREATE DATABASE shop OWNER app']) await admin.query(sql);
    await admin.query(OWN_SCHEMA); // before PgBouncer opens its first session, which must get the role's search path
    await admin.end();
    pool = openPool(bouncer(), { user: 'app', database: 'shop' });
    project = await mkdtemp(join(tmpdir(), 'quorate-outbox-orms-'));
    await installOrms(project);
    await generatePrisma(project, codeBlock('prisma'));
    for (const name of LIBRARIES) {
      const program = codeBlock('ts', name).replace(/postgres:\/\/[^']+/, url());
      await write(`${name}-setup.ts`, program.replace(/const client = .*/s, 'export { db };'));
    }
    for (const file of ['outbox.ts', 'relay.ts']) {
      await copyFile(join(fixtureFolder, file), join(project, file));
    }
  }, INSTALL_TIMEOUT_MS);
  beforeEach(async () => {
    await pool.query(`
      DROP SCHEMA IF EXISTS public, quorate CASCADE;
      CREATE SCHEMA public;
      CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
      INSERT INTO accounts VALUES (1, 0)`);
    namespace = `${randomUUID()}/`;
    client = await connect(members().endpoints, { namespace });
    await client.kv.put('old', 'stored');
    await client.queue('reports').schedule('old', { every: 60_000 }, 'stored');
    return () => client.close();
  });
  afterAll(async () => {
    await pool.end();
    await rm(project, { recursive: true, force: true });
  });

  async function expectCommitToTakeEffect(library: string): Promise<void> {
    await act(library, 'commit');
    const relay = await startRelay();
    await untilDrained();
    expect([await balance(), await textsOf('new', 'old')]).toEqual([10, [VALUE, undefined]]);
    const schedules = await Array.fromAsync(textQueue('reports').schedules());
    expect(schedules).toMatchObject([{ id: 'new', group: 'acme', value: VALUE }]);
    expect(await textQueue('jobs').stats()).toMatchObject({ ready: 1, delayed: 1 });
    const job = await new Promise((resolve) => void textQueue('jobs').process(resolve));
    expect(job).toMatchObject({ id: 'first', group: 'acme', value: VALUE });
    expect([(await relay.stop()).code, outputOf(relay)]).toEqual([0, '']);
  }

  describe.each(LIBRARIES)('%s', (library) => {
    it('runs the migration twice, and commits a call of each function', async () => {
      await act(library, 'migrate');
      await act(library, 'migrate');
      await expectCommitToTakeEffect(library);
    });

    it('leaves no effect of a transaction or nested transaction that is rolled back', async () => {
      await act(library, 'migrate');
      await startRelay();
      await act(library, 'rollBack');
      await untilDrained();
      expect([await balance(), await textsOf('outer', 'new', 'old')]).toEqual([0, ['committed', undefined, 'stored']]);
      expect(await Array.fromAsync(client.queue('reports').schedules())).toMatchObject([{ id: 'old' }]);
      expect(await client.queue('jobs').stats()).toMatchObject({ ready: 0, delayed: 0 });
    });

    it('adds the jobs of concurrent transactions once and in commit order, while a relay is killed', async () => {
      await act(library, 'migrate');
      const first = await startRelay();
      const balances: number[] = [];
      void client.queue<number>('jobs').process(({ value }) => {
        if (balances.push(value) === 20) first.signal('SIGKILL');
      });
      await Promise.all([act(library, 'race'), first.exited.then(startRelay)]);
      await untilDrained();
      await expect.poll(() => client.queue('jobs').stats()).toMatchObject({ ready: 0, active: 0 });
      expect(balances).toEqual(Array.from({ length: 200 }, (_, index) => index + 1));
    });
  });

  // The schema engine of Prisma is not on npm, and its WebAssembly build cannot read a schema.
  describe('drizzle-kit push', () => {
    async function push(options = {}): Promise<string> {
      const config = { dialect: 'postgresql', schema: 'drizzle-setup.ts', dbCredentials: { url: url() }, ...options };
      await write('drizzle.config.json', JSON.stringify(config));
      return (await run('node_modules/.bin/drizzle-kit', 'push', '--force').catch((error) => error)).stderr;
    }

    it("cannot drop the sequence of an outbox in the application's schema, which its filter does not cover", async () => {
      await act('drizzle', 'migrate');
      expect(await push({ tablesFilter: ['!quorate_outbox*'] })).toContain('cannot drop sequence quorate_outbox_seq');
      await expectCommitToTakeEffect('drizzle');
    });

    it.each(LIBRARIES)('keeps dist/outbox.sql in the schema of the guide, where %s finds it', async (library) => {
      const sql = await readFile(join(project, 'node_modules/quorate/dist/outbox.sql'), 'utf8');
      await pool.query(OWN_SCHEMA.replace('-- outbox.sql goes here.', () => sql));
      expect(await push()).toBe('');
      await expectCommitToTakeEffect(library);
    });
  });
});
