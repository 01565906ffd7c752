/** Tests the password variables of Bitnami's etcd image on real members. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, afterEach, expect, it } from 'vitest';
import { loadConfig } from '../../../server/config/config.ts';
import type { Environment } from '../../../server/config/config-sources.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';

const PASSWORD = ' "s3cret:"';
const FLAGS = ['--listen-client-urls=http://127.0.0.1:0', '--listen-peer-urls=http://127.0.0.1:0'];
const folder = mkdtempSync(join(tmpdir(), 'quorate-bitnami-'));
const [file, missing] = [join(folder, 'password'), join(folder, 'missing')];
writeFileSync(file, `${PASSWORD}\n`);
let server: RunningServer | undefined;

afterEach(() => server?.stop());
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts or restarts the member. Returns its printed configuration, warnings and log once `/readyz` reports `readiness`. */
async function start(environment: Environment, dataDir = ':memory:', readiness = 'check passed'): Promise<string> {
  await server?.stop();
  const loaded = loadConfig([...FLAGS, `--data-dir=${dataDir}`], environment);
  if (loaded.action !== 'run') throw new Error(`starts nothing: ${loaded.action}`);
  const output: unknown[] = [loaded];
  const log = (...line: unknown[]): number => output.push(line);
  server = await startServer(loaded.config, { logger: { debug: log, info: log, warn: log, error: log } });
  await expect
    .poll(async () => (await fetch(`${server?.clientUrls[0]}/readyz`)).text(), { timeout: 30_000 })
    .toContain(readiness);
  return inspect(output, { depth: null, maxArrayLength: null });
}

async function post(path: string, body: object): Promise<string> {
  return (await fetch(`${server?.clientUrls[0]}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).text();
}

it.each([
  ['the variable', { ETCD_ROOT_PASSWORD: PASSWORD, ALLOW_NONE_AUTHENTICATION: 'yes' }, false],
  ['the _FILE form', { ETCD_ROOT_PASSWORD: 'other-s3cret', ETCD_ROOT_PASSWORD_FILE: file }, true],
  ["Quorate's option", { ETCD_ROOT_PASSWORD_FILE: missing, QUORATE_INITIAL_ROOT_PASSWORD_FILE: file }, true],
])(
  'a new cluster takes its root password from %s, requires it from clients, and never prints it',
  async (_, environment, overrides) => {
    const output = await start(environment);
    expect(await post('kv/put', { key: 'aw==' })).toContain('user name is empty');
    expect(await post('auth/authenticate', { name: 'root', password: PASSWORD })).toContain('"token"');
    expect(output).not.toContain('s3cret');
    expect(output.includes('ignored')).toBe(overrides);
  },
);

it.each([
  [`ETCD_ROOT_PASSWORD_FILE: ${missing}: does not exist`, { ETCD_ROOT_PASSWORD_FILE: missing }],
  ['ETCD_ROOT_PASSWORD: the password has 4097 bytes, at most 4096', { ETCD_ROOT_PASSWORD: 'x'.repeat(4_097) }],
])(
  'an invalid ETCD_ROOT_PASSWORD prevents a bootstrap, but not a join or a restore (case %#)',
  (problem, environment) => {
    const flags = ['--data-dir=:memory:'];
    expect(() => loadConfig(flags, environment)).toThrow(problem);
    expect(loadConfig(flags, environment, 'restore')).toMatchObject({ warnings: [] });
    expect(loadConfig([...flags, '--initial-cluster-state=existing'], environment)).toMatchObject({
      warnings: [expect.stringContaining(problem)],
    });
  },
);

it('an existing cluster without authentication serves no client while ETCD_ROOT_PASSWORD is set', {
  tags: 'expensive',
  timeout: 60_000,
}, async () => {
  const dataDir = join(folder, 'data');
  await start({}, dataDir);
  await post('kv/put', { key: 'aw==' });
  for (const environment of [{ ETCD_ROOT_PASSWORD: PASSWORD }, { ETCD_ROOT_PASSWORD_FILE: missing }]) {
    expect(await start(environment, dataDir, 'cluster that is in use')).toContain('client requests are rejected');
    expect(await post('kv/range', { key: 'aw==' })).toContain('no leader');
  }
  for (const environment of [{ ALLOW_NONE_AUTHENTICATION: 'no' }, { ETCD_ROOT_PASSWORD: '' }]) {
    expect(await start(environment, dataDir)).toContain('Only a new cluster needs');
    expect(await post('kv/range', { key: 'aw==' })).toContain('"kvs"');
  }
});
