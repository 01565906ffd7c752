/** Follows docs/first-service.md with the packed package on real PostgreSQL, under a role without special privileges. */
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { settleTimeoutMs, until } from '../harness/cluster.js';
import { requirePeer, useMembers } from '../harness/etcd.js';
import { freePorts } from '../harness/ports.js';
import { startProcess } from '../harness/process.js';
import { isNightly } from '../harness/seed.js';
import { requireDatabase, useDatabase } from './integrations/fence/databases.js';
import { INSTALL_TIMEOUT_MS, installOrms } from './integrations/fence/orms/install.js';
import { openPool } from './integrations/fence/postgres-register.js';
import { blocksOf as guideBlocks, untilReady } from './integrations/frameworks/programs.js';

const root = resolve(import.meta.dirname, '../..');
const example = join(root, 'examples/ledger');
const FILES = ['database.ts', 'service.ts', 'app.ts', 'failover.ts'];
const FAILOVER_TIMEOUT_MS = 600_000;
/** The default TTL plus 10 s. */
const TAKEOVER_MS_MAX = 20_000;
const page = await readFile(join(root, 'docs/first-service.md'), 'utf8');
const blocksOf = (language: string): string[] =>
  [...page.matchAll(new RegExp(`docs: ledger -->\n\`\`\`${language}\n(.*?)\`\`\``, 'gs'))].map(([, code = '']) => code);
const [migrate = '', serve = '', curl = '', failover = ''] = blocksOf('sh');

it('the tutorial shows the files of the ledger example', async () => {
  expect(blocksOf('ts')).toEqual(await Promise.all(FILES.map((file) => readFile(join(example, file), 'utf8'))));
});

it('the shutdown guide shows the shutdown of the ledger example', async () => {
  expect(await readFile(join(example, 'app.ts'), 'utf8')).toContain(
    guideBlocks('shutdown', 'ledger')[0] ?? expect.unreachable(),
  );
});

describe.runIf(requirePeer('quorate') && requireDatabase('postgres'))('the ledger example', () => {
  const cluster = useMembers('quorate', 1);
  const postgres = useDatabase('postgres');
  let project: string;
  let pool: Pool;

  const environment = () => ({
    PATH: process.env.PATH,
    PGHOST: '127.0.0.1',
    PGPORT: String(postgres()),
    PGUSER: 'app',
    PGDATABASE: 'postgres',
    QUORATE_ENDPOINTS: cluster().endpoints[0],
  });
  const shell = (script: string) =>
    promisify(execFile)('bash', ['--norc', '-ec', `exec ${script.trim()} >&2`], { cwd: project, env: environment() });
  const untilRow = (sql: string) => until(sql, settleTimeoutMs, async () => (await pool.query(sql)).rows[0]);
  const balanceOf = async (id: string) =>
    (await pool.query('SELECT balance FROM accounts WHERE id = $1', [id])).rows[0]?.balance;
  /** Changes a file of the example until the test ends. */
  const edit = async (name: string, pattern: string | RegExp, replacement: string) => {
    const file = join(project, name);
    const source = await readFile(file, 'utf8');
    onTestFinished(() => writeFile(file, source));
    await writeFile(file, source.replace(pattern, replacement));
  };

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-ledger-'));
    pool = openPool(postgres());
    await pool.query('CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app');
    await installOrms(project);
    for (const path of ['node_modules/tsx', 'node_modules/node-cron']) {
      await rm(join(project, path), { force: true });
      await symlink(join(root, path), join(project, path));
    }
    await cp(example, project, { recursive: true });
    // On a busy machine, the test can need more than the example's 4 s to unblock a request.
    const app = join(project, 'app.ts');
    if (!isNightly) await writeFile(app, (await readFile(app, 'utf8')).replace('sleep(4_000)', 'sleep(100_000)'));
    await shell(migrate);
  }, INSTALL_TIMEOUT_MS);
  afterAll(() => Promise.all([pool.end(), rm(project, { recursive: true })]));

  async function start() {
    const port = String(await freePorts(1));
    const program = await startProcess({
      command: 'bash',
      args: ['-ec', `cd "$0"; exec ${serve}`, project],
      logFile: join(project, `${port}.log`),
      env: { ...environment(), PORT: port },
    });
    onTestFinished(() => program.signal('SIGKILL'));
    const url = `http://127.0.0.1:${port}`;
    await expect.poll(() => untilReady(url)).toBe(true); // rejects until the port is open
    const deposit = async (account: string, id: string) =>
      (await fetch(`${url}/accounts/${account}/deposits/${id}?amount=10`, { method: 'PUT' })).status;
    return { program, port, url, deposit };
  }

  /** Sends a deposit, and keeps it inside its transaction with a table lock while `action` runs. */
  async function interrupt(deposit: () => Promise<number>, action: () => unknown) {
    const blocker = await pool.connect();
    try {
      await blocker.query('BEGIN; LOCK accounts IN EXCLUSIVE MODE');
      const status = deposit();
      await untilRow("SELECT FROM pg_stat_activity WHERE wait_event = 'relation'");
      await action();
      return { status };
    } finally {
      blocker.release(true);
    }
  }

  it('compiles', async () => {
    const compilerOptions = { module: 'nodenext', types: ['node'], noEmit: true, strict: true, skipLibCheck: true };
    await writeFile(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    expect((await shell(join(root, 'node_modules/.bin/tsc'))).stderr).toBe('');
  });

  it('books and settles a repeated deposit once, and guards the account', async () => {
    const { port } = await start();
    for (const _ of [1, 2]) expect((await shell(curl.replace('3000', port))).stderr).toContain('204 No Content');
    expect(await balanceOf('alice')).toBe(10);
    await untilRow("SELECT FROM deposits WHERE state = 'settled'");
    await expect(pool.query('UPDATE accounts SET balance = 0')).rejects.toMatchObject({ code: 'QF002' });
  });

  it.each(['SIGINT', 'SIGTERM'] as const)('finishes a running request after %s', async (signal) => {
    const { program, url, deposit } = await start();
    const { status } = await interrupt(
      () => deposit(signal, signal),
      async () => {
        program.signal(signal);
        await expect.poll(() => fetch(url).catch(() => 'refused')).toBe('refused');
      },
    );
    expect(await status).toBe(204);
    expect(await program.exited).toEqual({ code: 0, signal: null });
  });

  it('continues after a holder freezes in its transaction, and books its retry once', async () => {
    const [frozen, successor] = [await start(), await start()];
    const { status } = await interrupt(
      () => frozen.deposit('bob', 'first'),
      () => frozen.program.signal('SIGSTOP'),
    );
    const timeout = isNightly ? TAKEOVER_MS_MAX : settleTimeoutMs;
    await expect.poll(() => successor.deposit('bob', 'second'), { timeout }).toBe(204);
    frozen.program.signal('SIGCONT');
    expect(await status).toBe(503);
    await expect.poll(() => frozen.deposit('bob', 'first')).toBe(204);
    expect(await balanceOf('bob')).toBe(20);
  });

  it('fails its failover test without the check for an earlier attempt', { timeout: FAILOVER_TIMEOUT_MS }, async () => {
    await edit('service.ts', /.*rowCount.*/, '');
    await expect(shell(failover)).rejects.toThrow(/Seed \d+ failed.*balance: [5-9]0/s);
  });

  it('fails its failover test if the nightly job never runs', { timeout: FAILOVER_TIMEOUT_MS }, async () => {
    await edit('service.ts', '0 3 * * *', '0 4 * * *');
    await edit('failover.ts', 'seeds: 100', 'seeds: 2');
    await expect(shell(failover)).rejects.toThrow('the nightly job never ran');
  });

  it('passes its failover test', { timeout: FAILOVER_TIMEOUT_MS }, async () => {
    expect((await shell(failover)).stderr).toMatch(/^passed, with [1-9]\d* lost locks$/m);
  });
});
