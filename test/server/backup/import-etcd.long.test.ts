/** `quorate import-etcd` against real etcd 3.5: one member with TLS, a user and a lease, and a cluster of three. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { importEtcd } from '../../../server/import-etcd.ts';
import { startServer } from '../../../server/server.ts';
import { Authority } from '../../harness/certificates.ts';
import { until } from '../../harness/cluster.ts';
import { newerEtcdFolder, requirePeer, useMembers } from '../../harness/etcd.ts';
import { ANY_PORTS, freePort } from '../../harness/ports.ts';
import { type RunningProcess, startProcess } from '../../harness/process.ts';
import { backUp, runCommand, runRestore } from '../../integration/restoring.ts';

describe.skipIf(!requirePeer('etcd 3.5'))('quorate import-etcd', () => {
  let [folder, endpoint, lease] = ['', '', ''];
  let etcd: RunningProcess | undefined;
  let serverTls: Record<string, string> = {};
  let tls: readonly string[] = [];
  const root = '--user=root:secret';

  async function etcdctl(url: string, ...args: readonly string[]): Promise<string> {
    const command = join(newerEtcdFolder, 'etcdctl');
    return (await promisify(execFile)(command, [`--endpoints=${url}`, '--command-timeout=30s', ...tls, ...args]))
      .stdout;
  }
  const keysOf = async (url: string, ...args: readonly string[]): Promise<unknown> =>
    JSON.parse(await etcdctl(url, root, 'get', '', '--prefix', '-w', 'json', ...args)).kvs;
  const runImport = (dataDir: string, ...args: readonly string[]) =>
    runCommand(importEtcd, [...args, `--data-dir=${join(folder, dataDir)}`]);
  const live = (): readonly string[] => [`--endpoints=${endpoint}`, ...tls, root];

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-import-'));
    const authority = new Authority();
    const [server, client] = [authority.issue('server'), authority.issue('client')];
    serverTls = { 'cert-file': server.certFile, 'key-file': server.keyFile, 'trusted-ca-file': authority.certFile };
    tls = [`--cacert=${authority.certFile}`, `--cert=${client.certFile}`, `--key=${client.keyFile}`];
    endpoint = `https://127.0.0.1:${await freePort()}`;
    const peerUrl = `http://127.0.0.1:${await freePort()}`;
    const args = Object.entries({
      ...serverTls,
      'data-dir': join(folder, 'etcd'),
      'listen-client-urls': endpoint,
      'advertise-client-urls': endpoint,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': `default=${peerUrl}`,
      'bcrypt-cost': '4',
    }).map(([flag, value]) => `--${flag}=${value}`);
    etcd = await startProcess({ command: join(newerEtcdFolder, 'etcd'), args, logFile: join(folder, 'etcd.log') });
    await until('etcd to serve', 60_000, () => etcdctl(endpoint, 'get', 'k').catch(() => undefined));
    lease = (await etcdctl(endpoint, 'lease', 'grant', '3600')).split(' ')[1] ?? '';
    const commands = [
      'put k one',
      'put k two',
      'put gone x',
      'del gone',
      `put leased x --lease=${lease}`,
      'role add reader',
      'role grant-permission reader read k',
      'user add root:secret',
      'user grant-role root root',
      'auth enable',
      `${root} snapshot save ${join(folder, 'snapshot.db')}`,
    ];
    for (const command of commands) await etcdctl(endpoint, ...command.split(' '));
  });
  afterAll(async () => {
    await etcd?.stop();
    await rm(folder, { recursive: true, force: true });
  });

  it('copies keys, history, leases and users from a running etcd', async () => {
    const unreachable = `--endpoints=127.0.0.1:${await freePort()}`;
    const result = await runImport('live', unreachable, ...live(), '--bump-revision=0');
    expect(result).toMatchObject({ reason: 'stopped', error: '' });
    expect(result.out).toContain('all equal: 5 key revisions, 1 leases, 1 users, 1 roles');
    expect(result.out).toContain('etcd is still at revision 6');
    expect(result.out).toContain('next steps');
    const urls = { 'listen-client-urls': 'https://127.0.0.1:0', 'listen-peer-urls': 'http://127.0.0.1:0' };
    const server = await startServer(createConfig({ ...serverTls, ...urls, 'data-dir': join(folder, 'live') }));
    try {
      const [url = ''] = server.clientUrls;
      expect(await keysOf(url)).toEqual(await keysOf(endpoint));
      expect(await keysOf(url, '--rev=4')).toEqual(await keysOf(endpoint, '--rev=4'));
      expect(await etcdctl(url, root, 'lease', 'timetolive', lease, '--keys')).toContain('[leased]');
      await expect(etcdctl(url, 'get', 'k')).rejects.toThrow('user name is empty');
    } finally {
      await server.stop();
    }
  });

  it('warns if the snapshot is older than the running etcd, and fails if revision numbers would be reused', async () => {
    const file = join(folder, 'snapshot.db');
    await etcdctl(endpoint, root, 'put', 'later', 'x');
    expect((await runImport('file', file)).out).toContain('not checked whether etcd was written to');
    expect((await runImport('stale', file, ...live())).out).toContain(
      'warning: etcd was written to after the snapshot: the snapshot has revision 6, etcd has 7',
    );
    expect(await runImport('reused', file, ...live(), '--bump-revision=0')).toMatchObject({
      reason: 'badBackup',
      error: expect.stringContaining('would reuse revisions'),
    });
    expect(existsSync(join(folder, 'reused'))).toBe(false);
  });

  it('rejects bad input before it writes anything', async () => {
    const errorOf = async (...args: readonly string[]): Promise<string> => (await runImport('none', ...args)).error;
    expect(await errorOf()).toContain('pass a snapshot file');
    expect(await errorOf('file.db', root)).toContain('--user needs --endpoints');
    expect(await errorOf(...live(), '--user=root')).toContain('--user needs a password');
    expect(await errorOf(...live(), '--cacert=absent.pem')).toContain('--cacert: ENOENT');
    expect(await errorOf(...live(), '--user=root:wrong')).toContain('authentication failed');
    expect(await errorOf(`--endpoints=${endpoint}`, root)).toContain('no endpoint served a read');
    expect(existsSync(join(folder, 'none'))).toBe(false);
    expect((await runImport('etcd', ...live(), '--replace')).error).toContain("would move etcd's files");
  });
});

describe.skipIf(!requirePeer('etcd'))('quorate import-etcd from a three-member cluster', () => {
  const source = useMembers('etcd', 3);
  const pathOf = (name: string): string => `${source().members[0]?.spec.dataDir}-${name}`;
  const runImport = (name: string, ...args: readonly string[]) =>
    runCommand(importEtcd, [...args, `--data-dir=${pathOf(name)}`]);
  beforeAll(async () =>
    writeFile(pathOf('etcd.db'), await backUp({ clientUrls: [`http://${source().endpoints[0]}`] })),
  );

  it('gets the same member list and revision from a snapshot file as from the running cluster', async () => {
    const [first, second] = source().members.map(({ spec }) => spec);
    const { out: byName } = await runImport('name', pathOf('etcd.db'), '--name=m1');
    const { out: byUrl } = await runImport(
      'url',
      `--endpoints=${first?.endpoint}`,
      `--initial-advertise-peer-urls=${second?.peerUrl}`,
    );
    expect(byName).toContain(`"m1" of the source's members ${first?.initialCluster}.`);
    expect(byUrl).toContain(`"m2" of the source's members ${first?.initialCluster}.`);
    for (const out of [byName, byUrl]) expect(out).toContain('continues after revision 1000000001\n');
    const identity = await readFile(join(pathOf('url'), 'identity.json'), 'utf8');
    expect(identity).toContain(/[0-9a-f]{64}/.exec(byName)?.[0]);
    for (const { spec } of source().members) expect(identity).toContain(spec.peerUrl);
  });

  it('raises the revision by 10^9, and fencing tokens keep increasing after a later restore or import', async () => {
    async function use(name: string): Promise<{ revision: number; token: number }> {
      const urls = { ...ANY_PORTS };
      const server = await startServer(createConfig({ ...urls, 'data-dir': pathOf(name) }));
      const client = await connect(server, { connectTimeout: 30_000, timeout: 30_000 });
      try {
        await writeFile(pathOf(`${name}.db`), await backUp(server));
        const { revision } = await client.kv.put('k', 'v');
        return { revision, token: await client.mutex('m').run(({ token }) => token) };
      } finally {
        await client.close();
        await server.stop();
      }
    }
    expect((await runImport('single', pathOf('etcd.db'))).out).toContain('a cluster with a single member');
    const single = await use('single');
    await runRestore(pathOf('single.db'), '--bump-revision=1000000000', `--data-dir=${pathOf('restored')}`);
    await runImport('again', pathOf('single.db'));
    const restored = await use('restored');
    const again = await use('again');
    expect([single.revision, restored.revision]).toEqual([1_000_000_002, 2_000_000_002]);
    expect(again.revision).toBeGreaterThan(restored.revision);
    expect(Math.min(restored.token, again.token)).toBeGreaterThan(single.token);
  });
});
