/** Follows docs/first-service.md with the packed package on real PostgreSQL, under a role without special privileges. */
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import type { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Client, isLive } from '../../client/index.ts';
import { startPayouts, type Transfer } from '../../examples/payouts/service.ts';
import { linkCommands, pack, unpackPackage } from '../harness/package.ts';
import { freePorts } from '../harness/ports.ts';
import { startProcess } from '../harness/process.ts';
import { type Shell, startShell } from '../harness/shell.ts';
import { aborted, never, startCluster, startWithClients } from './fixture.ts';
import { requireDatabase, useDatabase } from './integrations/fence/databases.ts';
import { openPool } from './integrations/fence/postgres-register.ts';
import { blocksOf as guideBlocks } from './integrations/frameworks/programs.ts';

const root = resolve(import.meta.dirname, '../..');
const example = join(root, 'examples/payouts');
const FILES = ['database.ts', 'service.ts', 'app.ts', 'bank.ts', 'failover.ts'];
/** The ports of the member and its peer listener, the two instances and the bank. */
const PORTS = ['2379', '2380', '3001', '3002', '4000'];
const page = await readFile(join(root, 'docs/first-service.md'), 'utf8');
const firstPort = await freePorts(PORTS.length);

function withFreePorts(text: string): string {
  return text
    .replaceAll(new RegExp(`\\b(${PORTS.join('|')})\\b`, 'g'), (port) => String(firstPort + PORTS.indexOf(port)))
    .replace('quorate dev', `quorate dev --port ${firstPort}`);
}

function blocksOf(language: string): readonly string[] {
  const found = page.matchAll(new RegExp(`docs: payouts -->\n\`\`\`${language}\n(.*?)\`\`\``, 'gs'));
  return [...found].map(([, code = '']) => code);
}

/** Returns the shell block of the page that contains `text`. */
function script(text: string): string {
  return withFreePorts(blocksOf('sh').find((block) => block.includes(text)) ?? expect.unreachable(text));
}

/** Returns the output block of the page that contains `text`. */
function shown(text: string): string {
  return blocksOf('text').find((block) => block.includes(text)) ?? expect.unreachable(text);
}

/** Removes the times, durations, tokens and padding, which differ between runs. */
function withoutNumbers(output: string): string {
  return output.replaceAll(/(\d+m)?\d+/g, 'N').replaceAll(/ +/g, ' ');
}

/** Returns the lines of the page's `excerpt` that `output` lacks. */
function missingLines(excerpt: string, output: string): readonly string[] {
  const lines = withoutNumbers(excerpt).split('\n');
  return lines.filter((line) => !withoutNumbers(output).includes(line));
}

it('the tutorial shows the service of the payouts example, and links to all its files', async () => {
  expect(blocksOf('ts')).toEqual([await readFile(join(example, 'service.ts'), 'utf8')]);
  for (const file of FILES) expect(page).toContain(`(../examples/payouts/${file})`);
});

it('the guide to failures shows the shutdown of the payouts example', async () => {
  expect(await readFile(join(example, 'app.ts'), 'utf8')).toContain(
    guideBlocks('failures', 'payouts')[0] ?? expect.unreachable(),
  );
});

it('the payouts example shuts down without an unhandled rejection just after its leader has stalled', async () => {
  const { cluster, client } = await startWithClients();
  const onRejection = vi.fn<() => void>();
  process.on('unhandledRejection', onRejection);
  onTestFinished(() => void process.off('unhandledRejection', onRejection));
  // The example has the types of the built package, and the client those of the sources.
  startPayouts(client as never, { query: never } as unknown as Pool, never);
  await cluster.advance(62_000);
  expect(client.stats().abandonedCallbacks).toBe(1);
  await cluster.advanceUntil(client.close({ timeout: 4_000 }));
  await cluster.advance(10_000);
  await new Promise(setImmediate); // Node.js reports rejections between turns of the event loop
  expect(onRejection).not.toHaveBeenCalled();
});

it.each([
  { how: 'obeys', hang: (signal: AbortSignal) => aborted(signal).then(() => signal.throwIfAborted()) },
  { how: 'ignores', hang: never },
])('the payouts example pays the other sellers if one transfer always hangs and $how its signal', async ({ hang }) => {
  const cluster = await startCluster({ virtualGlobals: true });
  const client = await cluster.connect('observer');
  const { sleep } = cluster.processOf(client);
  const errors = vi.spyOn(console, 'error').mockImplementation(() => undefined);
  onTestFinished(() => errors.mockRestore());
  const due = new Set(['hung', 'alice', 'bob']);
  async function query(sql: string, [seller = ''] = []): Promise<{ rows: object[] }> {
    if (sql.startsWith('UPDATE accounts')) due.delete(seller);
    return { rows: sql.includes('UNION') ? [...due].map((name) => ({ seller: name })) : [{ seller }] };
  }
  const pool = { query, connect: () => ({ query, release: () => undefined }) } as unknown as Pool;
  const transfer: Transfer = ({ seller }, signal) => (seller === 'hung' ? hang(signal) : sleep(3_000));
  const instances: Client[] = [];
  for (const name of ['a', 'b']) {
    cluster.spawn(name, (instance) => {
      instances.push(instance);
      startPayouts(instance as never, pool, transfer);
    });
  }
  await cluster.advance(1_000);
  const leader = await client.election('payouts').leader();
  expect(leader).not.toBeNull();

  await cluster.advance(30_000);
  expect([...due]).toEqual(['hung']);
  due.add('carol');
  await cluster.advance(120_000);
  expect([...due]).toEqual(['hung']);
  expect(errors).toHaveBeenCalledWith(expect.stringContaining('the payout to hung failed'));
  expect([await client.election('payouts').leader(), ...instances.map(isLive)]).toEqual([leader, true, true]);
});

describe.runIf(requireDatabase('postgres'))('the payouts example', () => {
  const postgres = useDatabase('postgres');
  let project: string;
  let pool: Pool;

  const environment = () => ({
    PATH: process.env.PATH,
    PGHOST: '127.0.0.1',
    PGPORT: String(postgres()),
    PGUSER: 'app',
    PGDATABASE: 'postgres',
  });
  const logOf = (name: string) => readFile(join(project, `${name}.log`), 'utf8');
  const balanceOf = async (seller: string) =>
    (await pool.query('SELECT balance FROM accounts WHERE seller = $1', [seller])).rows[0]?.balance;
  const runFailoverTest = () =>
    promisify(execFile)('bash', ['--norc', '-ec', script('failover.ts')], { cwd: project, env: environment() });

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-payouts-'));
    pool = openPool(postgres());
    await pool.query('CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app');
    await unpackPackage(await pack(project), project);
    await linkCommands(project);
    await symlink(join(root, 'node_modules/pg'), join(project, 'node_modules/pg'));
    for (const file of FILES) {
      const source = withFreePorts(await readFile(join(example, file), 'utf8'));
      // On a busy machine, a request can need more than the 4 s that the example's shutdown allows.
      await writeFile(join(project, file), source.replace('sleep(4_000)', 'sleep(100_000)'));
    }
  });
  afterAll(() => Promise.all([pool.end(), rm(project, { recursive: true })]));

  async function startAndPayAlice(shell: Shell): Promise<void> {
    await shell.run(script('quorate dev'));
    await expect.poll(() => logOf('dev')).toContain('Quorate is ready');
    await shell.run(script('db.migrate'));
    await shell.run(script('NAME=a'));
    await shell.run('until quoratectl elections ls | grep -q payouts; do sleep 0.1; done');
    await expect.poll(() => statusOf('http://127.0.0.1:3001/ready')).toBe(200);
    expect(await statusOf('http://127.0.0.1:3001/live')).toBe(200);
    await shell.run(withFreePorts('until (: > /dev/tcp/127.0.0.1/4000); do sleep 0.1; done'));
    expect(await shell.run(script('alice'))).toContain('204 No Content');
    expect(await balanceOf('alice')).toBe(0);
  }

  async function statusOf(url: string): Promise<number> {
    return (await fetch(withFreePorts(url))).status;
  }

  async function consoleOverview(): Promise<string> {
    const request = { method: 'POST', headers: { 'quorate-console': '1' }, body: '{}' };
    const response = await fetch(withFreePorts('http://127.0.0.1:2379/console/api/view/overview'), request);
    return response.text();
  }

  it('pays each seller once while an instance is killed and a transfer hangs, and prints what the page shows', async () => {
    const shell = startShell(project, environment());
    onTestFinished(() => shell.kill());
    const expectOutput = (command: string, excerpt: string) =>
      expect.poll(async () => missingLines(excerpt, await shell.run(script(command))), { interval: 1_000 }).toEqual([]);
    await startAndPayAlice(shell);

    await shell.run(script('kill -9'));
    await expect.poll(() => balanceOf('bob')).toBe(0);
    await expectOutput('quoratectl events', shown('grant-expired'));

    await shell.run(script('/hang'));
    await expect.poll(() => balanceOf('carol')).toBe(0);
    await expectOutput('quoratectl doctor', shown('stalled in the last'));
    expect(await logOf('b')).toContain('the payout to carol failed');
    expect(await shell.run(script('quoratectl doctor'))).toMatch(/its lease expired: .*, client "a"/);
    const overview = await consoleOverview();
    for (const text of ['stalled', 'Locks lost', 'seller/bob', 'seller/carol']) expect(overview).toContain(text);
    expect(await shell.run(script('cat bank.log'))).toBe(shown('alice|0'));

    await expect(pool.query('UPDATE payouts SET paid = false')).rejects.toMatchObject({ code: 'QF002' });

    // The shutdown lets a running request finish.
    await pool.query("INSERT INTO accounts VALUES ('dave', 10)");
    const running = fetch(withFreePorts('http://127.0.0.1:3002/sellers/dave/payout'), { method: 'POST' });
    await expect.poll(() => logOf('bank')).toContain('dave');
    await shell.run(script('kill $bank'));
    expect((await running).status).toBe(204);
  });

  it('runs as a bundle with the defaults of esbuild, and exits with 0 on SIGINT', async () => {
    const outfile = join(project, 'app.cjs');
    await build({ entryPoints: [join(project, 'app.ts')], bundle: true, platform: 'node', outfile });
    const port = await freePorts(2);
    const app = await startProcess({
      command: process.execPath,
      args: [outfile],
      logFile: join(project, 'bundle.log'),
      env: { PORT: String(port), QUORATE_ENDPOINTS: `127.0.0.1:${port + 1}` },
    });
    onTestFinished(() => app.signal('SIGKILL'));
    // No member is running, which must not fail the liveness probe.
    await expect.poll(() => statusOf(`http://127.0.0.1:${port}/live`)).toBe(200);
    app.signal('SIGINT');
    expect(await app.exited).toMatchObject({ code: 0 });
  });

  it('passes its failover test', async () => {
    const { stdout } = await runFailoverTest();
    expect(stdout).toMatch(/^passed, with [1-9]\d* lost locks$/m);
  });

  it('fails its failover test if the claim ignores the token', async () => {
    const file = join(project, 'database.ts');
    onTestFinished(() => cp(join(example, 'database.ts'), file));
    await writeFile(file, (await readFile(file, 'utf8')).replace('fence.token', '1'));
    const { stderr } = await runFailoverTest().catch((error) => error);
    expect(stderr).toMatch(/Seed \d+ failed.*balance: -100/s);
  });
});
