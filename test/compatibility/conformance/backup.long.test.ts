/** Restores a backup that etcdctl saved from Quorate into etcd, and one from etcd into Quorate. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Etcd3 } from 'etcd3';
import { afterAll, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { Cluster, ClusterMember, until } from '../../harness/cluster.ts';
import {
  isRepeatedOnGrpcJs,
  type MemberSpec,
  planMembers,
  type Program,
  quorateMain,
  requirePeer,
} from '../../harness/etcd.ts';
import { startProcess } from '../../harness/process.ts';
import { etcdctl } from './etcdctl.ts';

const KEYS = 2_000;
const folder = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
afterAll(() => rm(folder, { recursive: true, force: true }));

async function run(endpoint: string, ...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await etcdctl([endpoint], args);
  expect({ args, exitCode, stderr: exitCode === 0 ? '' : stderr }).toEqual({ args, exitCode: 0, stderr: '' });
  return stdout;
}

/** Several versions of most keys, deletions, a large value, keys of a lease, a compaction, users and roles. */
async function fill(endpoint: string): Promise<void> {
  const client = new Etcd3({ hosts: endpoint });
  const keyOf = (number: number): string => `k/${String(number).padStart(5, '0')}`;
  for (let round = 0; round < 3; round += 1) {
    const keys = Array.from({ length: KEYS }, (_, number) => number).filter((number) => number % (round + 1) === 0);
    await Promise.all(keys.map((number) => client.put(keyOf(number)).value(`${round} of ${number}`)));
    if (round === 0) await run(endpoint, 'compact', String(KEYS / 2));
  }
  await client.delete().range(client.range({ start: keyOf(100), end: keyOf(300) }));
  await client.put('large').value('x'.repeat(300_000));
  client.close();
  await run(endpoint, 'lease', 'grant', '600', '-w', 'json');
  await run(endpoint, 'role', 'add', 'shop');
  await run(endpoint, 'role', 'grant-permission', 'shop', 'readwrite', '--prefix', 'shop/');
  await run(endpoint, 'user', 'add', 'alice', '--no-password');
  await run(endpoint, 'user', 'grant-role', 'alice', 'shop');
}

/** Plans a single-member cluster in its own directory. */
async function planMember(name: string): Promise<MemberSpec> {
  const root = join(folder, name);
  await mkdir(root);
  const [spec] = await planMembers(1, root);
  if (spec === undefined) throw new Error('no member was planned');
  return spec;
}

function placesOf({ dataDir, name, initialCluster, peerUrl }: MemberSpec): readonly string[] {
  const places = { 'data-dir': dataDir, name, 'initial-cluster': initialCluster };
  return Object.entries({ ...places, 'initial-advertise-peer-urls': peerUrl }).map(
    ([flag, value]) => `--${flag}=${value}`,
  );
}

/** Returns the output of `quorate restore`. */
async function restore(file: string, spec: MemberSpec, ...flags: readonly string[]): Promise<string> {
  const args = [quorateMain, 'restore', file, ...placesOf(spec), ...flags];
  const command = await startProcess({ command: process.execPath, args, logFile: `${spec.logFile}.restore` });
  expect([(await command.exited).code, command.logTail()]).toEqual([0, expect.stringContaining('restored revision')]);
  return command.logTail();
}

/** Returns the data that clients can read, without cluster and member IDs. */
async function seen(endpoint: string, revision: number): Promise<unknown> {
  const parsed = async (...args: readonly string[]): Promise<Record<string, unknown>> => {
    const { header: _, ...rest } = JSON.parse(await run(endpoint, ...args, '-w', 'json'));
    return rest;
  };
  return {
    now: await parsed('get', '', '--from-key'),
    before: await parsed('get', 'k/', '--prefix', '--rev', String(revision)),
    leases: (await parsed('lease', 'list'))['leases'],
    role: await run(endpoint, 'role', 'get', 'shop'),
    user: await run(endpoint, 'user', 'get', 'alice'),
  };
}

describe.skipIf(!requirePeer('etcd 3.4', 'etcdctl', 'quorate'))('a backup', () => {
  it('from Quorate restores into etcd with all keys, revisions, leases, users and roles', async () => {
    const cluster = await Cluster.start({ program: 'quorate', size: 1 });
    const endpoint = cluster.members[0]?.spec.endpoint ?? '';
    const spec = await planMember('restored');
    const restored = new ClusterMember(spec, { program: 'etcd 3.4' });
    const file = join(folder, 'backup.db');
    try {
      await fill(endpoint);
      await run(endpoint, 'snapshot', 'save', file);
      await run(endpoint, 'snapshot', 'status', file);
      await run(endpoint, 'snapshot', 'restore', file, ...placesOf(spec));
      await restored.start();
      await until('etcd on the backup', 30_000, async () => ((await restored.status())?.leader ?? 0n) || undefined);
      expect(await seen(spec.endpoint, KEYS + 5)).toEqual(await seen(endpoint, KEYS + 5));

      // etcd detects some defects of the file only when it writes to it.
      const { revision } = await restored.client.put('after', 'x');
      await run(spec.endpoint, 'del', 'k/00', '--prefix');
      await run(spec.endpoint, 'compact', String(revision), '--physical');
      await run(spec.endpoint, 'del', '', '--from-key');
      await run(spec.endpoint, 'compact', String(revision + 2), '--physical');
      await run(spec.endpoint, 'defrag');
      await run(spec.endpoint, 'snapshot', 'save', `${file}.again`);
      await run(spec.endpoint, 'snapshot', 'status', `${file}.again`);
    } finally {
      await restored.destroy();
      await cluster.end();
    }
  }, 240_000);

  // The first test covers the snapshot stream of each gRPC server.
  if (isRepeatedOnGrpcJs) return;

  it('keeps passwords but drops Quorate-only locks on a round trip through etcd', async () => {
    const cluster = await Cluster.start({ program: 'etcd 3.4', size: 1 });
    const endpoint = cluster.members[0]?.spec.endpoint ?? '';
    const moved = await Promise.all(['etcd', 'quorate', 'again'].map(planMember));
    const [etcd, quorate, again] = moved;
    if (etcd === undefined || quorate === undefined || again === undefined) throw new Error('no member was planned');
    const asRoot = ['--user', 'root:of etcd'];
    const started: ClusterMember[] = [];
    const start = async (spec: MemberSpec, program: Program): Promise<void> => {
      const member = new ClusterMember(spec, { program });
      started.push(member);
      await member.start();
      await until(`an answer of ${program}`, 30_000, async () => {
        const { exitCode } = await etcdctl([spec.endpoint], ['get', 'large', ...asRoot]);
        return exitCode === 0 || undefined;
      });
    };
    const file = join(folder, 'etcd.db');
    try {
      await fill(endpoint);
      await run(endpoint, 'user', 'add', 'root:of etcd');
      await run(endpoint, 'user', 'grant-role', 'root', 'root');
      const before = await seen(endpoint, KEYS + 5);
      await run(endpoint, 'auth', 'enable');
      await run(endpoint, 'snapshot', 'save', file, ...asRoot);

      expect(await restore(file, quorate, '--bump-revision=0')).toContain(' 2 users, 0 locks');
      await start(quorate, 'quorate');
      const wrong = await etcdctl([quorate.endpoint], ['get', 'large', '--user', 'root:of Quorate']);
      expect(wrong.stderr).toContain('authentication failed');
      await run(quorate.endpoint, 'auth', 'disable', ...asRoot);
      expect(await seen(quorate.endpoint, KEYS + 5)).toEqual(before);
      const client = await connect(quorate.endpoint);
      const { token } = await client.mutex('m').acquire();
      await run(quorate.endpoint, 'auth', 'enable');
      await run(quorate.endpoint, 'snapshot', 'save', `${file}.back`, ...asRoot);
      await client.close();

      expect(await restore(`${file}.back`, await planMember('copy'))).toContain(' 2 users, 1 locks');
      await run(endpoint, 'snapshot', 'restore', `${file}.back`, ...placesOf(etcd), ...asRoot);
      await start(etcd, 'etcd 3.4');
      await run(etcd.endpoint, 'put', 'after', 'x', ...asRoot);
      await run(etcd.endpoint, 'snapshot', 'save', `${file}.again`, ...asRoot);

      // The lock may have been released while etcd had the data.
      expect(await restore(`${file}.again`, again)).toContain(' 2 users, 0 locks');
      await start(again, 'quorate');
      await run(again.endpoint, 'auth', 'disable', ...asRoot);
      const last = await connect(again.endpoint);
      expect((await last.mutex('m').acquire()).token).toBeGreaterThan(token);
      await last.close();
    } finally {
      await Promise.all(started.map((member) => member.destroy()));
      await cluster.end();
    }
  }, 240_000);
});
