/** etcd's restore procedure: the same file is restored on every member, with a common `--initial-cluster`. */
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import type { ServerDependencies } from '../../../server/bootstrap/start.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { successionOf } from '../../../common/cluster-lineage.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { fetchDescription } from '../../../server/rpc/peer/describe.ts';
import { startServer } from '../../../server/server.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import { freePort } from '../../harness/ports.ts';
import {
  callMember,
  changeMembership,
  memberAdd,
  memberList,
  memberRemove,
  untilVoting,
} from '../../integration/members-client.ts';
import { CrashDisk } from '../storage/crash-disk.ts';
import { backUp, runRestore } from '../../integration/restoring.ts';

const folder = await mkdtemp(join(tmpdir(), 'quorate-restore-every-'));
const url = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
const urls = { a: await url(), b: await url(), c: await url() };
type Name = keyof typeof urls;
const initialCluster = `c=${urls.c},a=${urls.a},b=${urls.b}`;
const [backup, laterBackup] = [join(folder, 'backup.db'), join(folder, 'later.db')];
/** For the tests in which one restored member serves alone, or would if its peers did not prevent it. */
const NO_WAIT = '--wait-for-majority=false';
const running: RunningServer[] = [];
let last = { revision: 0, token: 0 };

async function start(name: Name, run: string, dependencies?: ServerDependencies, flags = {}): Promise<RunningServer> {
  const config = createConfig({
    name,
    'data-dir': join(folder, run, name),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': urls[name],
    ...(run !== 'source' && { 'initial-cluster': initialCluster }),
    ...flags,
  });
  const server = await startServer(config, dependencies);
  running.push(server);
  return server;
}

async function restore(name: Name, run: string, file = backup, ...flags: readonly string[]): Promise<void> {
  const places = [`--name=${name}`, `--data-dir=${join(folder, run, name)}`, `--listen-peer-urls=${urls[name]}`];
  const result = await runRestore(file, ...places, `--initial-cluster=${initialCluster}`, ...flags);
  expect(result).toMatchObject({ reason: 'stopped', error: '' });
}

/** Starts a member that must not serve, and returns the facts of its first warning. */
async function reasonToWait(name: Name, run: string): Promise<string> {
  const stopping = new AbortController();
  let logged = '';
  const warn = (_: string, facts?: object): void => {
    logged = JSON.stringify(facts);
    stopping.abort();
  };
  const starting = start(name, run, { logger: { ...silentLogger, warn }, signal: stopping.signal }).then(
    () => 'serves',
  );
  await expect(starting).rejects.toMatchObject({ reason: 'stopped' });
  return logged;
}

/** Starts a member and resolves at its first warning. `outcome` resolves with the error that ends the start. */
async function startWaiting(name: Name, run: string, flags = {}): Promise<{ readonly outcome: Promise<unknown> }> {
  const stopping = new AbortController();
  const warned = Promise.withResolvers<void>();
  const logger = { ...silentLogger, warn: () => warned.resolve() };
  const outcome = start(name, run, { logger, signal: stopping.signal }, flags).catch((error: unknown) => error);
  onTestFinished(async () => {
    stopping.abort();
    await outcome;
  });
  await warned.promise;
  return { outcome };
}

async function writeAndLock(server: RunningServer): Promise<typeof last> {
  const client = await connect(server);
  const { revision } = await client.kv.put('later', 'x');
  const token = await client.mutex('m').run(async (held) => held.token);
  await client.close();
  return { revision, token };
}

async function namesAt(server: RunningServer): Promise<readonly string[]> {
  return (await callMember(server, memberList, { linearizable: true })).members.map(({ name }) => name).sort();
}

const stopAll = (): Promise<unknown> => Promise.all(running.splice(0).map((server) => server.stop()));

beforeAll(async () => {
  const source = await start('a', 'source');
  const client = await connect(source);
  await client.kv.put('k', 'saved');
  await client.close();
  await writeFile(backup, await backUp(source));
  last = await writeAndLock(source);
  await writeFile(laterBackup, await backUp(source));
  await stopAll();
});
afterEach(stopAll);
afterAll(() => rm(folder, { recursive: true, force: true }));

it('members restored from one backup form one cluster, and each repeated restore raises revisions and fencing tokens', async () => {
  for (const run of ['once', 'again']) {
    for (const name of ['b', 'a', 'c'] as const) await restore(name, run);
    const [c, b, a] = await Promise.all([start('c', run), start('b', run), start('a', run)]);
    await untilVoting(b, a);
    await untilVoting(c, a);
    await expect.poll(() => namesAt(c)).toEqual(['a', 'b', 'c']);
    const client = await connect(b);
    expect(Buffer.from((await client.kv.get('k'))?.value ?? []).toString()).toBe('saved');
    expect(await client.kv.get('later')).toBeNull();
    await client.close();
    const next = await writeAndLock(c);
    expect(next.revision).toBeGreaterThan(last.revision);
    expect(next.token).toBeGreaterThan(last.token);
    last = next;
    await stopAll();
  }
});

it('each restore with --small-revisions raises the revision, but keeps it within 14 digits for Lua clients', async () => {
  let before = { revision: 0, token: last.token };
  for (const run of ['small', 'small-again']) {
    await restore('a', run, backup, '--small-revisions', '--initial-cluster=');
    const next = await writeAndLock(await start('a', run, {}, { 'initial-cluster': undefined }));
    expect(next.revision).toBeGreaterThan(before.revision);
    expect(next.revision).toBeLessThan(1e14);
    expect(next.token).toBeGreaterThan(before.token);
    before = next;
    await stopAll();
  }
});

it('quorate restore warns that --small-revisions has no effect if the restored revision exceeds 14 digits', async () => {
  const flags = [`--data-dir=${join(folder, 'long')}`, '--small-revisions', `--bump-revision=${1e14}`];
  expect((await runRestore(backup, ...flags)).out).toContain('warning: --small-revisions has no effect');
});

it('a restored member does not join a peer that was restored from another backup or with another --bump-revision', async () => {
  await restore('a', 'mixed', backup, NO_WAIT);
  await restore('b', 'mixed', laterBackup, NO_WAIT);
  await restore('c', 'mixed', backup, '--bump-revision=0', NO_WAIT);
  expect(await reasonToWait('b', 'mixed')).toContain('"a: ');
  const a = await start('a', 'mixed');
  // Only a cluster with a leader is a reason to wait.
  await callMember(a, memberList, { linearizable: true });
  expect(await reasonToWait('b', 'mixed')).toContain('from the same backup with the same --bump-revision');
  expect(await reasonToWait('c', 'mixed')).toContain('from the same backup with the same --bump-revision');
  expect((await callMember(a, memberList, { linearizable: false })).members).toHaveLength(1);
});

it('a restored member does not serve alone by default, and logs how to opt out', async () => {
  await restore('a', 'alone');
  expect(await reasonToWait('a', 'alone')).toMatch(/only 1 of 3 members.*--wait-for-majority=false/);
});

it('a restored member does not join an older cluster, even one from the same backup', async () => {
  // The old cluster needs c to keep its quorum without b. A cluster that cannot serve is no reason to wait.
  for (const name of ['a', 'b', 'c'] as const) await restore(name, 'old');
  await restore('b', 'new', backup, NO_WAIT);
  await callMember(await start('a', 'source'), memberList, { linearizable: true });
  expect(await reasonToWait('b', 'new')).toContain('from the same backup with the same --bump-revision');
  await stopAll();
  const [a, b, c] = await Promise.all([start('a', 'old'), start('b', 'old'), start('c', 'old')]);
  for (const member of [b, c]) await untilVoting(member, a);
  for (const member of [a, c]) await expect.poll(() => namesAt(member)).toEqual(['a', 'b', 'c']);
  await b.stop();
  expect(await reasonToWait('b', 'new')).toContain('from an earlier restore');
});

it('a restored member keeps the name and peer URLs given to quorate restore, even if its startup flags differ', async () => {
  for (const name of ['a', 'b'] as const) await restore(name, 'bare', backup, NO_WAIT);
  const flags = { 'initial-cluster': undefined, 'initial-advertise-peer-urls': await url() };
  const a = await start('a', 'bare');
  await expect(start('b', 'bare', {}, { ...flags, name: 'x' })).rejects.toThrow('was restored for "b"');
  await start('b', 'bare', {}, flags);
  const { members } = await callMember(a, memberList, { linearizable: true });
  expect(members.flatMap(({ peerURLs }) => peerURLs)).toContain(urls.b);
});

it('a restored member listed first in --initial-cluster does not serve while a listed peer runs another cluster', async () => {
  await restore('a', 'beside', backup, NO_WAIT);
  await start('b', 'source');
  expect(await reasonToWait('a', 'beside')).toContain('b: belongs to another cluster');
  await stopAll();
  await restore('b', 'beside', backup, `--initial-cluster=b=${urls.b},c=${urls.c}`, NO_WAIT);
  await start('b', 'beside');
  expect(await reasonToWait('a', 'beside')).toContain('b: belongs to another cluster');
});

it.each(['new', 'existing'])(
  'the only restored member bootstraps the cluster, and an empty peer with --initial-cluster-state=%s can join',
  async (state) => {
    const run = `only-${state}`;
    await restore('b', run);
    const empty = start('a', run, {}, { 'initial-cluster-state': state });
    const b = await start('b', run);
    await callMember(b, memberAdd, { peerURLs: [urls.a], isLearner: false });
    const client = await connect(await empty);
    expect(Buffer.from((await client.kv.get('k'))?.value ?? []).toString()).toBe('saved');
    await client.close();
  },
);

it('a restored member whose join is interrupted by a power loss does not bootstrap its own cluster', async () => {
  await restore('a', 'crash');
  const path = join(folder, 'crash', 'a', 'identity.json');
  const joining = (await readFile(path, 'utf8')).replace('"ready"', '"joining"');
  await writeFile(path, joining);
  expect(await reasonToWait('a', 'crash')).toContain('the member that founded the cluster is not running');
  const identityFile = new MemoryIdentityFile(joining);
  const opening = openMemberStore({
    ...new CrashDisk(() => Promise.reject(new Error('power loss'))).mount(),
    identityFile,
    identity: { clusterId: 1n, memberId: 2n },
    bootstrap: { conf: { voters: [], learners: [] }, members: [] },
  });
  await expect(opening).rejects.toThrow('power loss');
  expect(await identityFile.read()).toContain('"joining"');
});

it('a restore into a directory that holds an unused earlier restore fails with the advice to empty the directory', async () => {
  await restore('b', 'twice', backup, '--initial-memory-map-size', '1024');
  const { error } = await runRestore(backup, `--data-dir=${join(folder, 'twice', 'b')}`);
  expect(error).toContain('empty the directory');
  expect(error).not.toContain('--replace');
});

it('a member that is waiting to join a cluster exits if quorate restore writes to its empty data directory', async () => {
  const { outcome } = await startWaiting('a', 'filled', { 'initial-cluster-state': 'existing' });
  await restore('a', 'filled');
  expect(await outcome).toMatchObject({ reason: 'dataDirLocked' });
});

it('a member that is waiting to join a cluster returns an error when a peer requests its cluster information', async () => {
  await startWaiting('b', 'silent', { 'initial-cluster-state': 'existing' });
  await expect(fetchDescription({ url: urls.b, certificates: undefined })).rejects.toThrow('is waiting to join');
});

it('a restored member delays its bootstrap while a peer accepts connections but never responds', async () => {
  await restore('a', 'mute', backup, NO_WAIT);
  const peer = createServer((socket) => socket.destroy());
  await once(peer.listen(Number(new URL(urls.c).port), '127.0.0.1'), 'listening');
  onTestFinished(() => void peer.close());
  expect(await reasonToWait('a', 'mute')).toContain('c: accepts connections');
});

it.each([
  ['a', 'b'],
  ['b', 'a'],
] as const)(
  'restored member %s does not bootstrap a second cluster if its peer %s has already begun to join a cluster',
  async (name, joiner) => {
    const run = `second-${name}`;
    for (const each of [name, joiner]) await restore(each, run);
    const path = join(folder, run, joiner, 'identity.json');
    await writeFile(path, (await readFile(path, 'utf8')).replace('"ready"', '"joining"'));
    await startWaiting(joiner, run);
    expect(await reasonToWait(name, run)).toContain(`${joiner}: has begun to join`);
  },
);

it('a restored member that starts late can join even if the member that bootstrapped the cluster was removed', async () => {
  for (const name of ['a', 'b', 'c'] as const) await restore(name, 'late');
  const [a, b] = await Promise.all([start('a', 'late'), start('b', 'late')]);
  await untilVoting(b, a);
  const { members } = await callMember(b, memberList, { linearizable: true });
  await changeMembership(b, memberRemove, { ID: members.find(({ name }) => name === 'a')?.ID ?? 0n });
  await a.stop();
  const c = await start('c', 'late');
  await expect.poll(() => namesAt(c)).toEqual(['b', 'c']);
});

it('every restore gets a new cluster ID that names the cluster of its backup', async () => {
  const ids: bigint[] = [];
  for (const run of ['source', 'successor', 'second-successor']) {
    if (run !== 'source') await restore('a', run, backup, NO_WAIT);
    ids.push((await callMember(await start('a', run), memberList, { linearizable: false })).header?.clusterId ?? 0n);
    await stopAll();
  }
  expect(new Set(ids).size).toBe(3);
  expect(ids.map((id) => successionOf(id, ids[0] ?? 0n))).toEqual([undefined, 'restored', 'restored']);
});
