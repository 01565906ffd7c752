/** quoratectl against programs that connect with a client namespace. */
import { type Client, connect, createAdmin, put } from '../../../client/index.ts';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { SCHEDULE_LAYOUT } from '../../../common/recipes/layouts.ts';
import { scanKeys } from '../../../ctl/inspect/namespaces.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { type Outcome, runCtl } from '../fake-host.ts';

let server: RunningServer;
let orders: Client;

beforeAll(async () => {
  const urls = {
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
  };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls }));
  orders = await connect(server.clientUrls[0] ?? '', { namespace: 'orders/', timeout: 60_000 });
  await orders.cron('report', { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined);
  await orders.schedules.trigger('report');
});
afterAll(async () => {
  await orders.close();
  await server.stop();
});

function ctl(line: string): Promise<Outcome> {
  return runCtl(line.split(' '), { environment: { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '' } });
}

const raw = async (line: string): Promise<string> => (await ctl(`${line} -o raw`)).output;

it('quoratectl lists and addresses schedules by full name or with --namespace', async () => {
  expect(await raw('cron ls')).toBe('orders/cron/report\n');
  expect(await raw('cron ls --namespace orders/')).toBe('report\n');
  expect((await ctl('cron trigger report')).code).toBe(3);
  expect((await ctl('cron trigger report --namespace orders/')).code).toBe(0);
  expect((await ctl('cron trigger orders/cron/report')).code).toBe(0);
});

it('quoratectl lists and addresses locks and elections by full name or with --namespace', async () => {
  const { token } = await orders.mutex('stock').acquire();
  let resign: (() => void) | undefined;
  const leading = orders
    .election('boss')
    .lead(() => new Promise<void>((resolve) => (resign = resolve)), { value: 'ann' });
  await expect.poll(() => resign, { timeout: 30_000 }).toBeDefined();
  expect(await raw('locks ls orders/m')).toBe('orders/mutex/stock\n');
  expect(await raw('locks ls st --namespace orders/')).toBe('stock\n');
  expect(await raw('elections ls')).toBe('orders/election/boss\n');
  expect(await raw('elections ls --namespace other/')).toBe('');
  for (const name of ['orders/election/boss', 'boss --namespace orders/']) {
    expect(await raw(`elections show ${name}`)).toBe('ann\n');
    expect(await raw(`elections observe ${name} --events 1`)).toBe('ann\n');
  }
  resign?.();
  await leading;
  expect((await ctl(`locks force stock --token ${token} --namespace orders/`)).code).toBe(0);
});

it('quoratectl locks ls lists a mutex as a mutex even if its namespace ends in feed/, the prefix of change feeds', async () => {
  const news = await connect(server.clientUrls[0] ?? '', { namespace: 'newsfeed/', timeout: 60_000 });
  onTestFinished(() => news.close());
  await news.mutex('stock').acquire();
  expect(JSON.parse((await ctl('locks ls news -o json')).output)).toMatchObject([{ kind: 'mutex' }]);
});

it('quoratectl --namespace confines key commands to the namespace', async () => {
  for (const line of ['put z outside', 'put a/b 1 --namespace n/']) await ctl(line);
  expect(await raw('get n/a/b')).toBe('1');
  expect(await raw('get a --from-key --namespace n/')).toBe('a/b\n');
  expect(await raw('ls --namespace n/')).toBe('a/\n');
  expect(await raw('tree --namespace n/')).toBe('a/b\n');
  expect((await ctl('history a/b --namespace n/')).code).toBe(0);
  expect(await raw('watch a --from-key --initial --events 1 --namespace n/')).toBe('1\n');
  expect(await raw('del a --from-key --namespace n/')).toBe('1');
  expect(await raw('get z')).toBe('outside');
});

it('quoratectl role grant-permission prefixes the key with --namespace', async () => {
  await ctl('role add r');
  await ctl('role grant-permission r read a --prefix --namespace n/');
  expect(await raw('role get r')).toBe('read n/a*\n');
});

it.each(['members ls', 'leases ls'])('quoratectl %s rejects --namespace as inapplicable', async (command) => {
  expect((await ctl(`${command} --namespace n/`)).errors).toContain(`${command} does not take --namespace`);
});

it('quoratectl stops searching the keys for namespaces at a page limit, and marks the result as incomplete', async () => {
  const puts = Array.from({ length: 120 }, (_, index) => put(`archive/${index}`, ''));
  await orders
    .txn()
    .then(...puts)
    .commit();
  const admin = createAdmin(server.clientUrls, { timeout: 60_000 });
  const scan = await scanKeys(admin, SCHEDULE_LAYOUT, 2).finally(() => admin.close());
  expect(scan).toEqual({ namespaces: ['orders/'], gap: 'the search stops after 50 pages of 2 keys' });
});

it('quoratectl cron rm accepts a schedule name that includes its namespace', async () => {
  await orders.close();
  expect((await ctl('cron rm orders/cron/report')).code).toBe(0);
  expect(await raw('cron ls')).toBe('');
});
