/** An unset shell variable, which becomes an empty word, never widens a command. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkArguments, optionsFor, readCommandLine } from '../../../ctl/arguments/command-line.ts';
import { commands } from '../../../ctl/spec/commands.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { type Outcome, runCtl } from '../fake-host.ts';
import { splitCommand } from '../transcript.ts';

let server: RunningServer;

beforeAll(async () => {
  const urls = {
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': `http://127.0.0.1:${await freePort()}`,
  };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls }));
  for (const line of ['role add r', 'user add u:secret', 'put kept 1']) await ctl(line);
});
afterAll(() => server.stop());

function ctl(line: string, input = ''): Promise<Outcome> {
  const environment = { QUORATE_ENDPOINTS: server.clientUrls[0] ?? '', XDG_CONFIG_HOME: '/nonexistent' };
  return runCtl(splitCommand(line), { environment, input });
}

const raw = async (line: string): Promise<string> => (await ctl(`${line} -o raw`)).output;
const state = (): Promise<string[]> => Promise.all(["get '' --prefix", 'role get r', 'user list'].map(raw));

it.each([
  ["del '' --prefix", '', '--all'],
  ["del '' --from-key", '', '--all'],
  ['del --prefix', '', '--all'],
  ["del '' z --range", '', 'KEY is empty'],
  ["del a '' --range", '', 'END is empty'],
  ['del a --range', '', '--range needs KEY and END'],
  ['del a z', '', 'add --range'],
  ['del k --prefix --all', '', '--all cannot be combined with a key'],
  ["del --all --namespace ''", '', '--namespace is empty'],
  ["append '' v", '', 'PREFIX is empty'],
  ["members remove ''", '', 'MEMBER is empty'],
  ["role grant-permission r readwrite '' --prefix", '', '--all'],
  ["role grant-permission r readwrite '' --from-key", '', '--all'],
  ['role grant-permission r readwrite --prefix', '', '--all'],
  ["role revoke-permission r '' --prefix", '', '--all'],
  ['user add new:', '', 'the password is empty'],
  ['user add new', '\n', 'the password is empty'],
  ['user passwd u:', '', 'the password is empty'],
  ['user passwd u', '', 'the password is empty'],
  ['txn', '\ndel "" --prefix\n', '--all'],
  ['txn', '\ndel --from-key ""\n', '--all'],
  ['txn', '\ndel --prefix\n', 'the key is missing'],
  ['txn', '\ndel k --all\n', '--all cannot be combined with a key'],
  ['txn', '\ndel a z\n', 'add --range'],
  ['txn', '\ndel a "" --range\n', '--range needs KEY and END'],
  ['txn', '\n\nput new 1\n', 'never runs'],
])('quoratectl refuses `%s` with the input %j, and changes nothing', async (line, input, reason) => {
  const before = await state();
  expect(await ctl(line, input)).toMatchObject({ code: 2, errors: expect.stringContaining(reason) });
  expect(await state()).toEqual(before);
});

it('every command that may change data refuses an empty namespace', () => {
  const writes = commands.filter((one) => one.isRepeatable !== true && one.isReadOnly !== true);
  const namespaced = writes.filter((one) => optionsFor(one).some(({ name }) => name === 'namespace'));
  expect(namespaced.length).toBeGreaterThan(20);
  for (const command of namespaced) {
    const args = command.args.split(' ').filter((word) => word !== '');
    const line = readCommandLine(['--namespace=', ...command.name.split(' '), ...args], commands);
    expect(() => checkArguments(line, command), command.name).toThrow('--namespace is empty');
  }
});

it.each(["get '' --prefix --namespace ''", "ls ''", "du '' --namespace ''", "locks ls ''", "put empty ''"])(
  'quoratectl accepts the empty words of `%s`',
  async (line) => {
    expect((await ctl(line)).code).toBe(0);
  },
);

it.each([
  ['del a c --range', '', 'c\n'],
  ['del --all', '', ''],
  ["del '' --prefix --all", '', ''],
  ['txn', '\ndel a c --range\n', 'c\n'],
  ['txn', '\ndel --all\n', ''],
])('quoratectl `%s` with the input %j deletes the selected keys of its namespace', async (line, input, left) => {
  for (const key of ['a', 'b', 'c']) await ctl(`put n/${key} 1`);
  expect((await ctl(`${line} --namespace n/`, input)).code).toBe(0);
  expect([await raw("get '' --prefix --namespace n/"), await raw('get kept')]).toEqual([left, '1']);
});

it('quoratectl role grant-permission and revoke-permission select every key with --all', async () => {
  await ctl('role grant-permission r read --all');
  expect(await raw('role get r')).toBe('read all\n');
  await ctl('role revoke-permission r --all');
  expect(await raw('role get r')).toBe('');
});

it('quoratectl user passwd --no-password blocks password logins', async () => {
  for (const line of ['user add root:secret', 'user grant-role u root', 'auth enable']) await ctl(line);
  expect((await ctl('user passwd u --no-password --user u:secret')).code).toBe(0);
  for (const login of ['u:secret', 'u:']) expect((await ctl(`get kept --user ${login}`)).code).not.toBe(0);
  expect((await ctl('auth disable --user root:secret')).code).toBe(0);
});
