/** Runs the Python program and the commands of docs/guides/other-languages.md from the packed package, against the SDK. */
import { execFile, spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { CoordinationDefinition } from '../../proto/gen/quorate/v1/coordination.ts';
import type { Pool } from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import { fenced } from '../../client/integrations/fence/index.ts';
import { requireDatabase, useDatabase } from '../client/integrations/fence/databases.ts';
import { openPool } from '../client/integrations/fence/postgres-register.ts';
import { unheld } from '../client/integrations/fence/two-holders.ts';
import { useMembers } from '../harness/etcd.ts';
import { pack, packClient, unpackPackage } from '../harness/package.ts';
import { needsInstalled } from '../harness/requirements.ts';

const run = promisify(execFile);
const workerSource = await readFile(resolve(import.meta.dirname, '../../examples/worker.py'), 'utf8');
const page = await readFile(resolve(import.meta.dirname, '../../docs/guides/other-languages.md'), 'utf8');
const scripts = new Map(
  Array.from(page.matchAll(/<!-- docs: languages (\w+) -->\n```sh\n(.*?)```/gs), ([, name, script]) => [name, script]),
);
/** Another Python on the PATH would not find Debian's packages. */
const PYTHON = '/usr/bin/python3';
const TTL_MS = 10_000;
const probe = `${PYTHON} -c 'import grpc, google.protobuf, psycopg2' && hash curl jq protoc grpc_python_plugin`;
const hasTools = needsInstalled(
  'curl, jq, protoc, and Python with gRPC and psycopg2',
  spawnSync('bash', ['-c', probe]).status === 0,
);

describe.runIf(hasTools && requireDatabase('postgres'))('the guide to other languages', () => {
  const cluster = useMembers('quorate', 1);
  const postgres = useDatabase('postgres');
  let project = '';
  let client: Client;
  let pool: Pool;

  const withPorts = (text = 'exit 1'): string =>
    text.replaceAll('127.0.0.1:2379', cluster().endpoints[0] ?? '').replaceAll(':5432/', `:${postgres()}/`);
  const start = (command: string, ...args: string[]) =>
    run(command, args, {
      cwd: project,
      env: { HOME: project, PATH: `${project}/bin:${process.env['PATH']}` },
      timeout: 120_000,
    });
  const runBlock = (name: string) => start('bash', '--norc', '-euc', withPorts(scripts.get(name)));
  const startWorker = () => start(PYTHON, 'worker.py', 'mutex/ledger', 'ledger');
  const queueOf = async (name: string) =>
    (await client.admin.rpc.read(CoordinationDefinition, 'describe', { name: Buffer.from(name) })).response.queues[0];
  const untilAwaited = (name: string) => expect.poll(() => queueOf(name)).toMatchObject({ waitingCount: 1 });
  const balance = async (): Promise<number> => (await pool.query('SELECT balance FROM accounts')).rows[0].balance;

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-languages-'));
    await unpackPackage(await pack(project), project);
    await mkdir(join(project, 'bin'));
    await symlink(PYTHON, join(project, 'bin/python3'));
    await symlink('../node_modules/quorate/dist/ctl/quoratectl.cjs', join(project, 'bin/quoratectl'));
    await writeFile(join(project, 'worker.py'), withPorts(workerSource));
    client = await connect(cluster().endpoints, { timeout: 60_000 });
    pool = openPool(postgres());
    await pool.query(await readFile(join(project, 'node_modules/quorate/dist/fence.sql'), 'utf8'));
    await pool.query('CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)');
    await runBlock('stubs');
  });
  beforeEach(async () => {
    await pool.query('TRUNCATE accounts, fences; INSERT INTO accounts VALUES (1, 100)');
  });
  afterAll(async () => {
    await Promise.all([client.close(), pool.end()]);
    await rm(project, { recursive: true, force: true });
  });

  /** Starts a block while the SDK holds the lock and leads the election, and passes each on once the block awaits it. */
  async function runAsRival(name: string, joinsElection: boolean): Promise<string> {
    const lock = await client.mutex('ledger').acquire();
    const { running } = await client.election('mailer').lead(async () => {
      const started = runBlock(name);
      await untilAwaited('mutex/ledger');
      await fenced(pool, { name: 'ledger', grant: lock }, (tx) => tx.query('UPDATE accounts SET balance = 500'));
      await lock.release();
      if (joinsElection) await untilAwaited('election/mailer');
      return { running: started };
    });
    const { stdout, stderr } = await running;
    expect(stderr).not.toContain('warning');
    expect(Number(/with token (\d+)/.exec(stdout)?.[1])).toBeGreaterThan(lock.token);
    expect((await client.locks.query()).held).toEqual([]);
    return stdout;
  }

  it('has no block that this suite omits', () => {
    expect([...scripts.keys()]).toEqual(['shell', 'rest', 'stubs', 'python']);
  });

  it.each([
    ['quorate', pack],
    ['@quorate/client', packClient],
  ])('finds the public .proto files and their imports in %s', async (_, packInto) => {
    const folder = await mkdtemp(join(project, 'protos-'));
    const { stdout } = await run('tar', ['-xvzf', await packInto(folder), '-C', folder, 'package/proto']);
    const files = stdout.trim().replaceAll('package/proto/', '').split('\n');
    expect(files).toContain('quorate/v1/coordination.proto');
    expect(files.filter((file) => !/^(etcd|quorate\/v1)\/\w+\.proto$/.test(file))).toEqual([]);
    await run('protoc', ['-Ipackage/proto', '--python_out=.', ...files], { cwd: folder });
  });

  it('shares the lock and the election from the shell', async () => {
    expect(await runAsRival('shell', true)).toContain('"value":"worker-1:8080"');
  });

  it('shares the lock over REST', async () => {
    expect(await runAsRival('rest', false)).toContain('"ttl":30');
  });

  it('shares the lock, the election and the fence from Python', async () => {
    const token = Number(/\d+/.exec(await runAsRival('python', true))?.[0]);
    expect(await balance()).toBe(480);
    const stale = fenced(pool, { name: 'ledger', grant: unheld(token - 1) }, async () => undefined);
    await expect(stale).rejects.toMatchObject({ code: 'FENCED' });
  });

  it('writes nothing from Python after a newer holder has claimed the fence', async () => {
    await fenced(pool, { name: 'ledger', grant: unheld(Number.MAX_SAFE_INTEGER) }, async () => undefined);
    await expect(startWorker()).rejects.toThrow('LockLost: a newer holder');
    expect(await balance()).toBe(100);
  });

  it('keeps the lease of a Python waiter for longer than its TTL', async () => {
    const lock = await client.mutex('ledger').acquire();
    const worker = startWorker();
    await untilAwaited('mutex/ledger');
    await delay(TTL_MS * 1.2);
    await lock.release();
    await worker;
    expect(await balance()).toBe(90);
  });

  it('passes the lock and the fence to the SDK if Python freezes inside its transaction', async () => {
    const blocker = await pool.connect();
    onTestFinished(() => blocker.release());
    await blocker.query('BEGIN; SELECT FROM accounts FOR UPDATE');
    const worker = startWorker();
    onTestFinished(() => void worker.child.kill('SIGKILL'));
    await expect.poll(async () => (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount).toBe(1);
    expect(await client.mutex('ledger').tryAcquire()).toBeNull();
    worker.child.kill('SIGSTOP');
    await blocker.query('COMMIT');
    const deposit = 'UPDATE accounts SET balance = balance + 1';
    await client.mutex('ledger').run((grant) => fenced(pool, { name: 'ledger', grant }, (tx) => tx.query(deposit)));
    worker.child.kill('SIGCONT');
    await expect(worker).rejects.toThrow('LockLost: the lease may have expired');
    expect(await balance()).toBe(101);
  });
});
