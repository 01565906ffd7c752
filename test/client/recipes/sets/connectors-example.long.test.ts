/** Runs examples/connectors with the packed package on real PostgreSQL. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect, workSet } from '../../../../client/index.ts';
import { migrate, Tenant } from '../../../../examples/connectors/database.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { pack, unpackPackage } from '../../../harness/package.ts';
import { freePort } from '../../../harness/ports.ts';
import { startProcess } from '../../../harness/process.ts';
import { requireDatabase, useDatabase } from '../../integrations/fence/databases.ts';
import { openPool } from '../../integrations/fence/postgres-register.ts';
import { blocksOf } from '../../integrations/frameworks/programs.ts';

const root = resolve(import.meta.dirname, '../../../..');
const example = join(root, 'examples/connectors');

describe.runIf(requireDatabase('postgres') && requirePeer('quorate'))('the connectors example', () => {
  const postgres = useDatabase('postgres');
  const members = useMembers('quorate', 1);
  let project: string;

  const environment = () => ({
    PATH: process.env.PATH ?? '',
    PGHOST: '127.0.0.1',
    PGPORT: String(postgres()),
    PGUSER: 'postgres',
    QUORATE_ENDPOINTS: members().endpoints.join(),
  });
  const runFailoverTest = () => {
    const [command = expect.unreachable()] = blocksOf('work-sets', 'connectors').filter((code) =>
      code.startsWith('node '),
    );
    return promisify(execFile)('bash', ['--norc', '-ec', command], { cwd: project, env: environment() });
  };

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-connectors-'));
    await unpackPackage(await pack(project), project);
    for (const name of ['pg', 'zod']) {
      const path = join('node_modules', name);
      await rm(join(project, path), { force: true });
      await symlink(join(root, path), join(project, path));
    }
    await cp(example, project, { recursive: true });
  }, 600_000);
  afterAll(() => rm(project, { recursive: true }));

  /** Serves one new message for each request. The paths `/broken` and `/denied` always fail. */
  async function serveMessages(paths: string[]): Promise<string> {
    const port = await freePort();
    const server = createServer(({ url = '' }, response) => {
      const { pathname, searchParams } = new URL(url, 'http://127.0.0.1');
      paths.push(pathname);
      response.statusCode = { '/broken': 500, '/denied': 401 }[pathname] ?? 200;
      setTimeout(() => response.end(JSON.stringify([searchParams.get('after')])), 100);
    });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    return `http://127.0.0.1:${port}`;
  }

  async function startApp(name: string) {
    const app = await startProcess({
      command: process.execPath,
      args: [join(project, 'app.ts')],
      logFile: join(project, `${name}.log`),
      env: environment(),
    });
    onTestFinished(() => app.signal('SIGKILL'));
    return app;
  }

  it('follows the table, and stores each message once while an instance is killed', async () => {
    const pool = openPool(postgres());
    const client = await connect(members().endpoints);
    onTestFinished(async () => {
      await Promise.all([pool.end(), client.close()]);
    });
    const connectors = workSet(client, 'connectors', { prefix: 'tenants/', value: Tenant });
    const states = async () => (await connectors.list()).map(({ key, state }) => `${key} ${state}`);
    const owners = async () => new Set((await connectors.list()).flatMap(({ owner }) => owner ?? [])).size;
    const bodiesOf = async (tenant: string): Promise<number[]> =>
      (await pool.query('SELECT body::int FROM messages WHERE tenant = $1 ORDER BY id', [tenant])).rows.map(
        ({ body }) => body,
      );
    const expectProgress = async (tenant: string): Promise<void> => {
      const { length } = await bodiesOf(tenant);
      await expect.poll(async () => (await bodiesOf(tenant)).length).toBeGreaterThan(length + 1);
    };
    const paths: string[] = [];
    const url = await serveMessages(paths);
    await migrate(pool);
    await pool.query("INSERT INTO tenants SELECT unnest(ARRAY['acme', 'globex', 'gone']), $1", [url]);

    const first = await startApp('first');
    await expectProgress('acme');
    const second = await startApp('second');
    await expect.poll(owners).toBe(2);
    first.signal('SIGKILL'); // the relay
    await pool.query("DELETE FROM tenants WHERE id = 'gone'");
    await pool.query("INSERT INTO tenants VALUES ('broken', $1), ('new', $2)", [`${url}/broken`, url]);
    await expect.poll(states).toEqual(['acme running', 'broken failing', 'globex running', 'new running']);
    expect((await connectors.status('broken'))?.error).toBe('the tenant responded with 500');
    for (const tenant of ['acme', 'globex', 'new']) await expectProgress(tenant);

    await pool.query("INSERT INTO tenants VALUES ('denied', $1), ('retried', $2)", [`${url}/denied`, `${url}/broken`]);
    await expect.poll(async () => (await connectors.status('retried'))?.failures).toBeGreaterThan(2);
    expect(paths.filter((path) => path === '/denied')).toHaveLength(1);
    expect((await connectors.status('denied'))?.error).toBe('wrong password');
    await pool.query("UPDATE tenants SET url = $1 WHERE id = 'denied'", [url]);
    await expectProgress('denied');

    second.signal('SIGTERM');
    expect(await second.exited).toMatchObject({ code: 0 });
    expect(await owners()).toBe(0);
    for (const tenant of ['acme', 'globex', 'gone', 'new']) {
      const bodies = await bodiesOf(tenant);
      expect(bodies).toEqual([...bodies.keys()]);
    }
  });

  // The 100 seeds run on a real PostgreSQL, and take more than ten minutes on a busy machine.
  it('passes its failover test', { timeout: 1_800_000 }, async () => {
    expect((await runFailoverTest()).stdout).toMatch(/^passed, with [1-9]\d* lost locks$/m);
  });

  it('fails its failover test if the writes are not fenced', async () => {
    const file = join(project, 'service.ts');
    onTestFinished(() => cp(join(example, 'service.ts'), file));
    const unfenced = 'grant: { token: 1, assertHeld() {} }';
    await writeFile(file, (await readFile(file, 'utf8')).replace('grant: item', unfenced));
    const { stderr } = await runFailoverTest().catch((error) => error);
    expect(stderr).toMatch(/Seed \d+ failed.*bodies/s);
  });

  it('fails its failover test if the webhooks have no group', async () => {
    const file = join(project, 'webhooks.ts');
    onTestFinished(() => cp(join(example, 'webhooks.ts'), file));
    // The receiver still learns the tenant, so only the order can differ.
    const ungrouped = (await readFile(file, 'utf8'))
      .replace('body, { group: tenant })', 'tenant[0] + body)')
      .replace('(deliver,', '((job) => deliver({ ...job, group: job.value[0], value: job.value.slice(1) }),');
    await writeFile(file, ungrouped);
    const { stderr } = await runFailoverTest().catch((error) => error);
    expect(stderr).toMatch(/Seed \d+ failed.*webhooks: .*'m3'.*'m2'/s);
  });
});
