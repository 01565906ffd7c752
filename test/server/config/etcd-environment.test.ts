/** ETCD_* variables and ETCD_CONFIG_FILE, for new and for existing members. */
import { chmodSync, mkdirSync, mkdtempSync, rmdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { restore } from '../../../server/restore.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import { createConfig, loadConfig } from '../../../server/config/config.ts';
import { collectGiven, type Environment } from '../../../server/config/config-sources.ts';
import { withEtcdEnvironment } from '../../../server/config/etcd-environment.ts';
import { IDENTITY_FILE } from '../../../server/storage/data-dir/data-directory.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-etcd-environment-'));
afterAll(() => rmSync(folder, { recursive: true }));
const empty = join(folder, 'empty');

function load(environment: Environment, ...args: readonly string[]) {
  return loadConfig([`--data-dir=${empty}`, ...args], environment);
}

function fileWith(name: string, content: string): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

/** Creates a directory that counts as a member's, because it has an identity file. */
function memberDirectory(name: string): string {
  mkdirSync(join(folder, name));
  fileWith(join(name, IDENTITY_FILE), 'identity');
  return join(folder, name);
}

it('the ETCD_* variables that etcdctl member add prints configure a member to join the cluster', () => {
  const environment = {
    ETCD_NAME: '"m2"',
    ETCD_INITIAL_CLUSTER: 'm1=http://127.0.0.1:1,m2=http://127.0.0.1:2',
    ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://127.0.0.1:2',
    ETCD_INITIAL_CLUSTER_STATE: 'existing',
  };
  expect(load(environment)).toMatchObject({
    config: { name: 'm2', initialClusterState: 'existing', initialCluster: { length: 2 } },
    warnings: [`using settings of etcd: ${Object.keys(environment).join(', ')}`],
  });
});

it('the precedence of settings is flag, QUORATE_*, config file, ETCD_CONFIG_FILE, ETCD_*', () => {
  const etcd = { ETCD_CONFIG_FILE: fileWith('etcd.yml', 'name: etcd-file'), ETCD_NAME: 'etcd', ETCD_MAX_TXN_OPS: '7' };
  expect(load(etcd)).toMatchObject({ config: { name: 'etcd-file', maxTxnOps: 7 } });
  expect(load(etcd, '--config-file', fileWith('own.yml', 'name: own-file'))).toMatchObject({
    config: { name: 'own-file' },
    warnings: expect.arrayContaining([expect.stringContaining('ETCD_CONFIG_FILE is ignored')]),
  });
  expect(load({ ...etcd, QUORATE_NAME: 'own' })).toMatchObject({ config: { name: 'own' } });
  expect(load(etcd, '--name=flag')).toMatchObject({ config: { name: 'flag' } });
});

it('an ETCD_* variable is applied, ignored with a warning or rejected like the matching flag', () => {
  expect(load({ ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL: '5s' })).toMatchObject({
    config: { watchProgressIntervalMs: 5000 },
  });
  expect(load({ ETCD_MAX_WALS: '5', ETCD_NAMES: 'a' })).toMatchObject({
    warnings: [expect.stringContaining('ETCD_MAX_WALS is an etcd option'), expect.stringContaining('"ETCD_NAME"?')],
  });
  expect(() => load({ ETCD_DISCOVERY_TOKEN: 'a' })).toThrow('ETCD_DISCOVERY_TOKEN is not supported');
  expect(() => load({ ETCD_MAX_TXN_OPS: 'many' })).toThrow('ETCD_MAX_TXN_OPS: "many": must be an integer');
  expect(() => load({ ETCD_CONFIG_FILE: join(folder, 'missing.yml') })).toThrow('missing.yml');
});

it('empty ETCD_* variables and those that Kubernetes injects for a Service cause no warning', () => {
  const names = ['SERVICE_HOST', 'SERVICE_PORT_CLIENT', 'PORT', 'PORT_2379_TCP_ADDR', 'CLIENT_SERVICE_PORT'];
  const injected = Object.fromEntries(names.map((name) => [`ETCD_${name}`, '1']));
  expect(load({ ...injected, ETCD_NAME: '' })).toMatchObject({ config: { name: 'default' }, warnings: [] });
});

it('createConfig does not read ETCD_* variables', () => {
  vi.stubEnv('ETCD_NAME', 'etcd');
  const { name } = createConfig();
  vi.unstubAllEnvs();
  expect(name).toBe('default');
});

describe('a member upgraded from a release that ignored ETCD_* variables', () => {
  const used = memberDirectory('used');
  const settings = (environment: Environment) => withEtcdEnvironment(collectGiven([], environment), 'serve', used);

  it('keeps using its existing data, and ignores ETCD_* variables that select another data directory', () => {
    const file = fileWith('moved.yml', `data-dir: ${empty}`);
    for (const moved of [{ ETCD_DATA_DIR: empty }, { ETCD_CONFIG_FILE: file }]) {
      const { values, problems, warnings } = settings({ ...moved, ETCD_NAME: 'm2' });
      expect([...values, ...problems]).toEqual([]);
      expect(warnings).toEqual([expect.stringContaining(`${used} holds a member: using that member`)]);
    }
  });

  it('does not start if both the default directory and ETCD_DATA_DIR contain member data', () => {
    expect(settings({ ETCD_DATA_DIR: memberDirectory('other') }).problems).toEqual([
      expect.stringContaining('holds a member too'),
    ]);
  });

  it('applies ETCD_* variables if ETCD_DATA_DIR is its current directory or QUORATE_DATA_DIR is set', () => {
    symlinkSync(used, join(folder, 'link'));
    expect(settings({ ETCD_DATA_DIR: join(folder, 'link'), ETCD_NAME: 'm2' }).values.has('name')).toBe(true);
    expect(settings({ ETCD_DATA_DIR: empty, QUORATE_DATA_DIR: empty, ETCD_NAME: 'm2' }).values.has('name')).toBe(true);
  });

  it('cannot be restored without --data-dir if ETCD_DATA_DIR differs from its actual data directory', () => {
    const { problems } = withEtcdEnvironment(collectGiven([], { ETCD_DATA_DIR: empty }), 'restore', used);
    expect(problems).toEqual([expect.stringContaining(`${used} holds a member. Set --data-dir`)]);
  });

  it('ignores an invalid tuning variable and the variables that depend on it, with warnings', () => {
    const environment = { ETCD_MAX_TXN_OPS: 'many', ETCD_HEARTBEAT_INTERVAL: '900', ETCD_ELECTION_TIMEOUT: 'long' };
    const { maxTxnOps, heartbeatMs } = createConfig();
    expect(loadConfig([`--data-dir=${used}`], environment)).toMatchObject({
      config: { maxTxnOps, heartbeatMs },
      warnings: expect.arrayContaining(
        Object.keys(environment).map((name) => expect.stringContaining(`${name} is ignored`)),
      ),
    });
  });

  it.each(['ETCD_CLIENT_CERT_AUTH', 'ETCD_AUTH_TOKEN', 'ETCD_LISTEN_CLIENT_URLS'])(
    'does not start if the security-relevant variable %s is invalid',
    (name) => {
      expect(() => loadConfig([`--data-dir=${used}`], { [name]: '?' })).toThrow(name);
    },
  );

  it('does not start if ETCD_CONFIG_FILE names a missing file, which might have enabled TLS', () => {
    const missing = { ETCD_CONFIG_FILE: join(folder, 'missing.yml') };
    expect(() => loadConfig([`--data-dir=${used}`], missing)).toThrow('missing.yml');
  });

  it('ignores ETCD_FORCE_NEW_CLUSTER and ETCD_DISCOVERY_TOKEN with a warning', () => {
    const environment = { ETCD_FORCE_NEW_CLUSTER: 'true', ETCD_DISCOVERY_TOKEN: 'a' };
    expect(loadConfig([`--data-dir=${used}`], environment)).toMatchObject({
      config: { forceNewCluster: false },
      warnings: [expect.stringContaining('pass --force-new-cluster'), expect.stringContaining('ETCD_DISCOVERY_TOKEN')],
    });
  });
});

describe.each([
  ['an existing member', 'serve', memberDirectory('paired')],
  ['a new or imported member', 'serve', empty],
  ['an import', 'restore', empty],
] as const)('an ETCD_* variable combined with a flag in the configuration of %s', (_, purpose, directory) => {
  it.each([
    ['ETCD_AUTO_COMPACTION_MODE', 'revision', '--auto-compaction-retention=24h', '--auto-compaction-retention=24'],
    ['ETCD_HEARTBEAT_INTERVAL', '300', '--election-timeout=1000', '--election-timeout=1500'],
  ])(
    'is ignored only if the two conflict (%s=%s conflicts with %s, but not with %s)',
    (name, value, conflicting, compatible) => {
      const loadWith = (flag: string) => loadConfig([`--data-dir=${directory}`, flag], { [name]: value }, purpose);
      expect(loadWith(conflicting)).toMatchObject({ inputWarnings: [expect.stringContaining(`${name} is ignored`)] });
      expect(loadWith(compatible)).toMatchObject({ inputWarnings: [`using settings of etcd: ${name}`] });
    },
  );
});

it("ETCD_DATA_DIR is ignored if the default data directory is unreadable and so might hold the member's data", () => {
  const locked = mkdtempSync(join(tmpdir(), 'quorate-locked-'));
  const given = collectGiven([], { ETCD_DATA_DIR: empty });
  const isRoot = process.geteuid?.() === 0;
  chmodSync(locked, 0);
  // File modes do not restrict root.
  if (isRoot) process.seteuid?.(65_534);
  try {
    expect(withEtcdEnvironment(given, 'serve', locked).values.has('data-dir')).toBe(false);
    expect(withEtcdEnvironment(given, 'serve', join(locked, 'data')).values.has('data-dir')).toBe(true);
  } finally {
    if (isRoot) process.seteuid?.(0);
    rmdirSync(locked);
  }
});

it('ETCD_DATA_DIR is used if the default data directory path is a regular file', () => {
  const given = collectGiven([], { ETCD_DATA_DIR: empty });
  expect(withEtcdEnvironment(given, 'serve', fileWith('data', '')).values.has('data-dir')).toBe(true);
});

describe('an ETCD_DATA_DIR that another setting overrides', () => {
  const ofEtcd = join(folder, 'etcd');
  mkdirSync(join(ofEtcd, 'member/snap'), { recursive: true });
  fileWith('etcd/member/snap/db', '');
  const warned = { warnings: [expect.stringContaining('overrides ETCD_DATA_DIR')] };

  it('prevents a new member from starting if the overridden directory contains data', () => {
    expect(() => load({ ETCD_DATA_DIR: ofEtcd })).toThrow(/holds the data of etcd.*import-etcd/);
    expect(() => load({ ETCD_DATA_DIR: memberDirectory('overridden') })).toThrow('holds a member');
  });

  it('causes a warning, not an error, if it holds no data or the member has its own data', () => {
    expect(load({ ETCD_DATA_DIR: join(folder, 'none') })).toMatchObject(warned);
    expect(load({ ETCD_DATA_DIR: ofEtcd }, `--data-dir=${memberDirectory('imported')}`)).toMatchObject(warned);
    expect(load({ ETCD_DATA_DIR: empty })).toMatchObject({ warnings: [] });
  });

  it('causes a warning in quorate restore', async () => {
    const printed: string[] = [];
    const print = (text: string): void => void printed.push(text);
    const environment = { ETCD_DATA_DIR: ofEtcd, QUORATE_DATA_DIR: join(folder, 'restored') };
    await restore({
      args: [join(folder, 'missing.db')],
      environment,
      clock: systemClock,
      printOut: print,
      printError: print,
    });
    expect(printed).toEqual([...warned.warnings, expect.stringContaining('missing.db')]);
  });
});
