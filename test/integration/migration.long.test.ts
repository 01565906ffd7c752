/**
 * Migrates three etcd 3.5 members with TLS, users, leases and a Kubernetes API server to Quorate and back, with the
 * commands of docs/operations/migration.md and the same environment. It runs only with QUORATE_NIGHTLY=1.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { ApiServer } from '../harness/api-server.ts';
import { Authority } from '../harness/certificates.ts';
import { until } from '../harness/cluster.ts';
import { newerEtcdFolder, planMembers, quorateMain, requirePeer } from '../harness/etcd.ts';
import { guideBlock } from '../harness/migration-guide.ts';
import { type RunningProcess, startProcess } from '../harness/process.ts';
import { needsNightly } from '../harness/requirements.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const TIMEOUT_MS = 90_000;

/** Returns the environment of each member, which etcd and Quorate share. */
async function planEnvironments(folder: string, tls: Readonly<Record<'ca' | 'cert' | 'key', string>>) {
  const secure = (urls: string): string => urls.replaceAll('http:', 'https:');
  const tlsOf = (prefix: string): Record<string, string> => ({
    [`${prefix}CERT_FILE`]: tls.cert,
    [`${prefix}KEY_FILE`]: tls.key,
    [`${prefix}TRUSTED_CA_FILE`]: tls.ca,
    [`${prefix}CLIENT_CERT_AUTH`]: 'true',
  });
  return (await planMembers(3, folder)).map(({ name, dataDir, endpoint, peerUrl, initialCluster }) => ({
    PATH: [folder, newerEtcdFolder, process.env['PATH']].join(delimiter),
    ...tlsOf('ETCD_'),
    ...tlsOf('ETCD_PEER_'),
    ETCD_NAME: name,
    ETCD_DATA_DIR: dataDir,
    ETCD_LISTEN_CLIENT_URLS: `https://${endpoint}`,
    ETCD_ADVERTISE_CLIENT_URLS: `https://${endpoint}`,
    ETCD_LISTEN_PEER_URLS: secure(peerUrl),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: secure(peerUrl),
    ETCD_INITIAL_CLUSTER: secure(initialCluster),
    QUORATE_DATA_DIR: `${dataDir}-quorate`,
    ETCDCTL_ENDPOINTS: `https://${endpoint}`,
    ETCDCTL_CACERT: tls.ca,
    ETCDCTL_CERT: tls.cert,
    ETCDCTL_KEY: tls.key,
  }));
}

const isWanted = needsNightly() && requirePeer('etcd 3.5', 'kube-apiserver', 'quorate');

it.skipIf(!isWanted)(
  'a Kubernetes cluster keeps every object when its data is migrated from etcd to Quorate and back',
  async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-migration-'));
    const running: Pick<RunningProcess | ApiServer, 'stop'>[] = [];
    const stopAll = (): Promise<unknown> => Promise.all(running.splice(0).map((each) => each.stop()));
    onTestFinished(async () => {
      await stopAll();
      await rm(folder, { recursive: true, force: true });
    });
    await writeFile(join(folder, 'quorate'), `#!/bin/sh\nexec '${process.execPath}' '${quorateMain}' "$@"\n`, {
      mode: 0o755,
    });
    const authority = new Authority();
    const { certFile: cert, keyFile: key } = authority.issue('root');
    let members = await planEnvironments(folder, { ca: authority.certFile, cert, key });
    const shell = async (script: string, env = members[0]): Promise<string> =>
      (await promisify(execFile)('sh', ['-ec', script], { cwd: folder, env })).stdout;

    async function startMembers(command: string): Promise<void> {
      for (const env of members)
        running.push(await startProcess({ command, args: [], env, logFile: join(folder, `${env.ETCD_NAME}.log`) }));
      await until(`three voters of ${command}`, TIMEOUT_MS, async () => {
        const listed = await shell(guideBlock('check')).catch(() => '');
        return listed.match(/, started, .*https.*https.*, false$/gm)?.length === 3 ? true : undefined;
      });
    }

    /** Starts an API server, creates a ConfigMap, and returns all ConfigMaps from before and after that. */
    async function useKubernetes(name: string): Promise<{ readonly before: unknown; readonly after: unknown }> {
      const flags = [`--etcd-cafile=${authority.certFile}`, `--etcd-certfile=${cert}`, `--etcd-keyfile=${key}`];
      const urls = members.map((env) => env.ETCDCTL_ENDPOINTS);
      const server = await ApiServer.start(urls, folder, flags);
      try {
        const before = (await server.ask('GET', MAPS)).body.items;
        const create = async () => (await server.ask('POST', MAPS, { metadata: { name }, data: { name } })).status;
        await expect.poll(create).toBe(201);
        return { before, after: (await server.ask('GET', MAPS)).body.items };
      } finally {
        await server.stop();
      }
    }

    /** Returns all keys with their revisions and leases, except the API server's own address, which expires. */
    async function contents(): Promise<unknown> {
      const { kvs }: { kvs: { key: string }[] } = JSON.parse(await shell('etcdctl get "" --prefix -w json'));
      const keys = kvs.filter((kv) => !atob(kv.key).startsWith('/registry/masterleases/'));
      return {
        keys,
        asUser: await shell('etcdctl --user app:secret get leased'),
        users: await shell('etcdctl user list'),
      };
    }

    await startMembers('etcd');
    await shell(`etcdctl put leased x --lease "$(etcdctl lease grant 3600 | cut -d ' ' -f 2)"
    etcdctl user add root:secret; etcdctl user grant-role root root
    etcdctl role add app; etcdctl role grant-permission app read leased
    etcdctl user add app:secret; etcdctl user grant-role app app; etcdctl auth enable`);
    const onEtcd = await useKubernetes('on-etcd');
    const exported = await contents();

    await shell(guideBlock('save'));
    for (const env of members) expect(await shell(guideBlock('import'), env)).toContain('next steps');
    await stopAll();
    await startMembers('quorate');
    expect(await contents()).toEqual(exported);
    const onQuorate = await useKubernetes('on-quorate');
    expect(onQuorate.before).toEqual(onEtcd.after);
    const returned = await contents();

    await shell(guideBlock('back-save'));
    await stopAll();
    members = members.map((env) => ({ ...env, ETCD_DATA_DIR: `${env.ETCD_DATA_DIR}-again` }));
    for (const env of members) await shell(guideBlock('back-restore'), env);
    await startMembers('etcd');
    expect(await contents()).toEqual(returned);
    expect((await useKubernetes('on-etcd-again')).before).toEqual(onQuorate.after);
  },
);
