/** Tests the validation of `--initial-root-password-file`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { createConfig, loadConfig } from '../../../server/config/config.ts';
import { readRootPassword } from '../../../server/config/root-password.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-root-password-'));
afterAll(() => rmSync(folder, { recursive: true }));

function fileWith(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

it.each([
  ['is missing', () => join(folder, 'missing'), 'does not exist'],
  ['is a directory', () => folder, 'is not a regular file'],
  ['is empty', () => fileWith('empty', ''), 'is empty'],
  ['has only a newline', () => fileWith('newline', '\n'), 'is empty'],
  ['is too large', () => fileWith('large', 'x'.repeat(4_097)), 'has 4097 bytes, at most 4096'],
  ['is not text', () => fileWith('binary', Buffer.from([0xc3, 0x28])), 'is neither UTF-8 nor UTF-16'],
])('--initial-root-password-file rejects an unusable password file: one that %s', (_, create, reason) => {
  const path = create();
  expect(() => createConfig({ 'initial-root-password-file': path })).toThrow(
    `initial-root-password-file: ${path}: ${reason}`,
  );
});

it('readRootPassword strips the line ending from the password, and keeps spaces', () => {
  expect(readRootPassword(fileWith('password', ' se cret \r\n'))).toBe(' se cret ');
});

it('an empty flag for the password file is refused', () => {
  const problem = 'initial-root-password-file is empty';
  expect(() => loadConfig(['--initial-root-password-file='], {})).toThrow(problem);
  expect(() => loadConfig(['--initial-root-password-file', '""'], {})).toThrow(problem);
  expect(() => createConfig({ 'initial-root-password-file': '' })).toThrow(problem);
});

const emptyKey = fileWith('empty-key.yml', 'initial-root-password-file:');
const quotedKey = fileWith('quoted-key.json', `{ "initial-root-password-file": "''" }`);

it.each<[string, Record<string, string>]>([
  ['empty-key.yml:1: initial-root-password-file', { QUORATE_CONFIG_FILE: emptyKey }],
  ['empty-key.yml:1: initial-root-password-file', { ETCD_CONFIG_FILE: emptyKey }],
  ['quoted-key.json:1: initial-root-password-file', { QUORATE_CONFIG_FILE: quotedKey }],
  ['QUORATE_INITIAL_ROOT_PASSWORD_FILE', { QUORATE_INITIAL_ROOT_PASSWORD_FILE: '' }],
  ['QUORATE_INITIAL_ROOT_PASSWORD_FILE', { QUORATE_INITIAL_ROOT_PASSWORD_FILE: '""' }],
  ['ETCD_INITIAL_ROOT_PASSWORD_FILE', { ETCD_INITIAL_ROOT_PASSWORD_FILE: '' }],
  ['ETCD_ROOT_PASSWORD', { ETCD_ROOT_PASSWORD: '', ALLOW_NONE_AUTHENTICATION: '' }],
  ['ETCD_ROOT_PASSWORD_FILE', { ETCD_ROOT_PASSWORD_FILE: '' }],
])('an empty %s prevents only the bootstrap of an open cluster (%#)', (source, environment) => {
  const problem = `${source} is empty`;
  expect(() => loadConfig([], environment)).toThrow(problem);
  expect(loadConfig(['--initial-cluster-state=existing'], environment)).toMatchObject({
    warnings: [expect.stringContaining(problem)],
  });
  expect(loadConfig([], environment, 'restore')).toMatchObject({ warnings: [] });
  for (const remedy of [{ ALLOW_NONE_AUTHENTICATION: 'yes' }, { ETCD_ROOT_PASSWORD: 'secret' }])
    expect(loadConfig([], { ...environment, ...remedy })).toMatchObject({ warnings: [] });
  expect(loadConfig(['--initial-root-password-file', fileWith('valid', 'secret')], environment).action).toBe('run');
});

it.each([
  ['secret ', 'ends with white space'],
  ['secret\t', 'ends with white space'],
  ['secret\nmore', 'contains a line break'],
])('the root password %j prevents a bootstrap, but not a join', (password, problem) => {
  const path = fileWith('mistake', `${password}\n`);
  expect(() => createConfig({ 'initial-root-password-file': path })).toThrow(`${path}: the root password ${problem}`);
  const sources = {
    QUORATE_INITIAL_ROOT_PASSWORD_FILE: path,
    ETCD_ROOT_PASSWORD_FILE: path,
    ETCD_ROOT_PASSWORD: password,
  };
  for (const [name, value] of Object.entries(sources)) {
    expect(() => loadConfig([], { [name]: value })).toThrow(problem);
    for (const flags of [['--initial-cluster-state=existing'], ['--name=q-3', '--peer-service=q']])
      expect(loadConfig(flags, { [name]: value }).action).toBe('run');
  }
});

it('ALLOW_NONE_AUTHENTICATION=no prevents a bootstrap without a root password', () => {
  const environment = { ALLOW_NONE_AUTHENTICATION: 'no' };
  expect(() => loadConfig([], environment)).toThrow('ALLOW_NONE_AUTHENTICATION forbids');
  expect(loadConfig([], { ...environment, ETCD_ROOT_PASSWORD: 'secret' })).toMatchObject({ warnings: [] });
  expect(loadConfig(['--initial-root-password-file', fileWith('valid', 'secret')], environment).action).toBe('run');
  expect(loadConfig(['--initial-cluster-state=existing'], environment).action).toBe('run');
});

it.each(['QUORATE_INITIAL_ROOT_PASSWORD_FILE', 'ETCD_ROOT_PASSWORD_FILE'])(
  'with %s, only the warning about a peer URL mentions authentication',
  (name) => {
    const flags = ['--listen-client-urls=http://192.0.2.1:2379', '--listen-peer-urls=http://192.0.2.1:2380'];
    expect(loadConfig(flags, { [name]: fileWith('valid', 'secret') })).toMatchObject({
      warnings: [
        'http://192.0.2.1:2379 is reachable from other machines without TLS',
        'http://192.0.2.1:2380 is reachable from other machines without TLS or authentication',
      ],
    });
  },
);
