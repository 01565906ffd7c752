/** An etcdctl command line keeps its meaning or is refused, and no error prints a password. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, put } from '../../../client/index.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { type Outcome, runCtl } from '../fake-host.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-ctl-options-'));
let server: RunningServer;

beforeAll(async () => {
  const urls = {
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
  };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls }));
});
afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true });
});

function ctl(line: string, input = ''): Promise<Outcome> {
  const environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '', XDG_CONFIG_HOME: folder };
  return runCtl(line.split(' '), { environment, input });
}

it.each([
  ['user add alice hunter2', 'too many arguments'],
  ['user passwd alice:hunter2', 'does not exist'],
  ['get a --endpoints --user=root:hunter2', '--endpoints needs a value'],
  ['--endpoints --user root:hunter2 get a', '--endpoints needs a value'],
  ['--password hunter2 get --help', 'no option --password'],
  ['context set a --endpoints http://root:hunter2@127.0.0.1:1', 'holds no password'],
  ['watch a -- true', 'cannot run a program after --'],
  ['watch a --allow-future', 'needs --rev'],
  ['--data-dir=d snapshot restore missing', '--data-dir must come after'],
])('quoratectl rejects `%s` without printing a password', async (line, reason) => {
  const { code, errors } = await ctl(line);
  expect(code).not.toBe(0);
  expect(errors).toContain(reason);
  expect(errors).not.toContain('hunter2');
});

it.each(['context ls', 'context ls -o json', 'context show --context a', '__complete context use '])(
  'quoratectl %s masks credentials in a stored URL',
  async (line) => {
    const contexts = { a: { endpoints: 'http://root:hunter2@127.0.0.1:1' } };
    mkdirSync(join(folder, 'quorate'), { recursive: true });
    writeFileSync(join(folder, 'quorate/contexts.json'), JSON.stringify({ version: 1, contexts }));
    expect((await ctl(line)).output).toContain('http://(hidden)@127.0.0.1:1');
  },
);

it('quoratectl get --rev reads every page at that revision', async () => {
  const client = await connect(server.clientUrls[0] ?? '', { timeout: 60_000 });
  for (let batch = 0; batch < 10; batch += 1) {
    const puts = Array.from({ length: 100 }, (_, index) => put(`p/${batch}-${index}`, ''));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
  const { revision } = await client.kv.put('p/z', 'old');
  await client.kv.put('p/z', 'new');
  await client.close();
  expect((await ctl(`get p/ --prefix --rev ${revision} --print-value-only -o raw`)).output.trim()).toBe('old');
});

it('quoratectl watch --allow-future waits for a start revision that does not exist yet', async () => {
  const revision = Number((await ctl('put w 0 -o raw')).output) + 3;
  const watching = ctl(`watch w --rev ${revision} --allow-future --events 1 -o raw`);
  for (const value of [1, 2, 3]) await ctl(`put w ${value}`);
  expect(await watching).toMatchObject({ output: '3\n', errors: '' });
});

it('quoratectl user passwd accepts a user name with a colon, and auth enable gives root the root role', async () => {
  for (const line of ['user add root:secret', 'user add root:node --no-password']) await ctl(line);
  expect((await ctl('user passwd root:node', 'other')).errors).toContain('"root:node" was added with --no-password');
  expect((await ctl('auth enable')).code).toBe(0);
  expect((await ctl('auth disable --user root:secret')).code).toBe(0);
});

it('quoratectl user passwd splits its argument as NAME:PASSWORD unless it is an existing user name', async () => {
  for (const line of ['user add root:secret', 'user add app:first', 'user grant-role app root']) await ctl(line);
  expect(await ctl('user passwd app:se:cond')).toMatchObject({ code: 0, output: 'user app has a new password\n' });
  expect((await ctl('auth enable')).code).toBe(0);
  expect((await ctl('auth disable --user app:se:cond')).code).toBe(0);
});

it.each(['endpoints', 'user', 'password-file', 'cacert', 'cert', 'key', 'timeout', 'output'])(
  'quoratectl treats an empty --%s as absent',
  async (name) => {
    expect(await ctl(`context show --${name}= --${name}=`)).toEqual(await ctl('context show'));
    expect(await ctl(`put a 1 --${name}=`)).toMatchObject({ code: 0, errors: '' });
  },
);

it('quoratectl prints the previous value of a conditional put or delete', async () => {
  const json = async (line: string) => JSON.parse((await ctl(`${line} -o json`)).output);
  const first = await json('put conditional one --if-absent');
  expect(first).toEqual({ revision: expect.any(Number) });
  const second = await json(`put conditional two --if-rev ${first.revision} --prev-kv`);
  expect(second).toMatchObject({ revision: first.revision + 1, prev: { value: 'one' } });
  const third = await json(`del conditional --if-rev ${second.revision} --prev-kv`);
  expect(third).toMatchObject({ revision: first.revision + 2, deleted: 1, prev: [{ value: 'two' }] });
});
