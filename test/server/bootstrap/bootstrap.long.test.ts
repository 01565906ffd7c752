/**
 * Tests that a member with an empty disk bootstraps a cluster only if all initial members are about to do so too, and
 * that it never votes under the identity of a member whose data was lost.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { successionOf } from '../../../common/cluster-lineage.ts';
import { bootstrapOrJoin } from '../../../server/bootstrap/bootstrap.ts';
import { createConfig } from '../../../server/config/config.ts';
import { type Responses, verdictOf } from '../../../server/bootstrap/rules/bootstrap-rules.ts';
import { StartupPeerPort } from '../../../server/bootstrap/cluster-info.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { podAdvice } from '../../../server/bootstrap/startup-wait.ts';
import type { Description } from '../../../server/storage/codec/description.ts';
import { MemoryIdentityFile, writeIdentity } from '../../../server/storage/data-dir/identity.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { memberFlags } from '../../harness/member-flags.ts';
import { freePort } from '../../harness/ports.ts';
import {
  callMember,
  changeMembership,
  idOf,
  memberAdd,
  memberList,
  memberRemove,
} from '../../integration/members-client.ts';

const CLUSTER = 9n;
const member = (id: bigint) => ({ id, name: `m${id}`, peerUrls: [`http://m${id}:1`], clientUrls: [] });
const question = { ...member(1n), clusterId: CLUSTER, memberId: 1n, disk: 'd1', others: [member(2n), member(3n)] };
const about = (id: bigint, disk = `d${id}`, clusterId = CLUSTER): Description => ({
  clusterId,
  members: [],
  bootstrapDisks: new Map([[id, disk]]),
});
const bootstrapped = (bootstrapDisks: readonly (readonly [bigint, string])[], clusterId = CLUSTER): Description => ({
  clusterId,
  members: [member(1n), member(2n)],
  bootstrapDisks: new Map(bootstrapDisks),
});
const all = [
  [1n, 'd1'],
  [2n, 'd2'],
  [3n, 'd3'],
] as const;
const other = { ...bootstrapped(all, 7n), members: [member(8n)] };
const gone = { ...member(1n), name: '', peerUrls: [], isRemoved: true } as const;
const letIn = { ...other, members: [member(8n), { ...member(5n), name: '', peerUrls: ['http://m1:1'] }] };
const restored = { ...other, members: [member(8n), gone] };

describe('a new member that has probed its two peers', () => {
  it.each<[string, Description | string, Description | string, string]>([
    ['all are about to bootstrap', about(2n), about(3n), 'ready'],
    ['one is unreachable', about(2n), 'connection refused', 'wait'],
    ['all are unreachable', 'connection refused', 'timeout', 'wait'],
    ['one has bootstrapped with this disk', bootstrapped(all), about(3n), 'bootstrapped'],
    ['one has bootstrapped with this disk, and the other is unreachable', bootstrapped(all), 'timeout', 'bootstrapped'],
    ['one knows this member with another disk', bootstrapped([[1n, 'older']]), about(3n), 'lost'],
    [
      'one knows this disk, and the other knows an older disk',
      bootstrapped(all),
      bootstrapped([[1n, 'older']]),
      'lost',
    ],
    ['one runs a release that recorded no disk IDs', bootstrapped([]), about(3n), 'lost'],
    ['the cluster has grown since, and knows the name', bootstrapped([], 5n), about(3n), 'lost'],
    ['one belongs to another cluster', other, about(3n), 'wait'],
    ['one was restored from a backup, without this member', restored, about(3n), 'lost'],
    ['one belongs to another cluster, which has added this member', letIn, about(3n), 'lost'],
    ['one has another list of members', about(2n, 'd2', 5n), about(3n), 'wait'],
  ])(
    'bootstraps only if the peers agree on the cluster and it has lost no earlier data (peers: %s)',
    (_, second, third, kind) => {
      const answers: Responses = new Map([
        ['m2', second],
        ['m3', third],
      ]);
      expect(verdictOf(question, answers).kind).toBe(kind);
    },
  );
});

it.each([
  ['is waiting to join a cluster', new Map<bigint, string>()],
  ['was restored from a backup', new Map([[8n, 'restore-1']])],
])('a new member postpones the bootstrap and reports why if a peer %s', (reason, bootstrapDisks) => {
  const answers: Responses = new Map([
    ['m2', { clusterId: 5n, members: [], bootstrapDisks }],
    ['m3', about(3n)],
  ]);
  expect(verdictOf(question, answers)).toEqual({ kind: 'wait', reasons: [expect.stringContaining(reason)] });
});

it('a pod that cannot resolve its peers in DNS suggests podManagementPolicy: Parallel and --bootstrap-start', () => {
  const nowhere = ['q-0: 14 UNAVAILABLE: Name resolution failed for target dns:q-0.quorate-headless:2380'];
  expect(podAdvice(true, nowhere).advice).toContain('--bootstrap-start');
  // By default, a StatefulSet starts its pods sequentially.
  expect(podAdvice(true, nowhere).advice).toContain('podManagementPolicy: Parallel');
  expect([podAdvice(false, nowhere), podAdvice(true, ['q-0: no answer'])]).toEqual([{}, {}]);
});

describe('three initial members', () => {
  let folder: string;
  let urls: Readonly<Record<string, string>>;
  const running = new Map<string, Promise<RunningServer>>();
  let lines: string[] = [];

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-bootstrap-'));
    const ports = await Promise.all([1, 2, 3].map(() => freePort()));
    urls = Object.fromEntries(['a', 'b', 'c'].map((name, place) => [name, `http://127.0.0.1:${ports[place]}`]));
    lines = [];
  });
  afterEach(async () => {
    await Promise.all([...running.keys()].map(stop));
    rmSync(folder, { recursive: true });
  });

  function start(name: string, signal?: AbortSignal, more: object = {}): Promise<RunningServer> {
    const config = createConfig({
      ...memberFlags(name, urls),
      'data-dir': join(folder, name),
      'initial-advertise-peer-urls': urls[name],
      ...more,
    });
    const log = (text: string): number => lines.push(`${name}: ${text}`);
    const logger = { ...silentLogger, info: log, warn: log, error: log };
    const server = startServer(config, signal === undefined ? { logger } : { logger, signal });
    running.set(name, server);
    return server;
  }
  async function stop(name: string): Promise<void> {
    const server = running.get(name);
    running.delete(name);
    await (await server)?.stop();
  }
  const loseDisk = (name: string): void => rmSync(join(folder, name), { recursive: true });

  async function write(name: string, value: string): Promise<void> {
    const client = await connect((await running.get(name)) as RunningServer, { timeout: 30_000 });
    await client.kv.put('k', value);
    await client.close();
  }

  const startAll = (): Promise<RunningServer[]> => Promise.all(['a', 'b', 'c'].map((name) => start(name)));
  const stopAll = (): Promise<unknown> => Promise.all([...running.keys()].map(stop));
  const FORCE = { 'force-new-cluster': true };

  async function clusterIdAt(name: string): Promise<bigint> {
    const { header } = await callMember((await running.get(name)) as RunningServer, memberList, {
      linearizable: false,
    });
    return header?.clusterId ?? 0n;
  }

  /** Bootstraps a cluster, writes to it through every member, stops it and returns its ID. */
  async function stoppedCluster(): Promise<bigint> {
    await startAll();
    for (const name of ['a', 'b', 'c']) await write(name, 'kept');
    const clusterId = await clusterIdAt('a');
    await stopAll();
    return clusterId;
  }

  async function expectRemoved(name: string, flags = {}): Promise<void> {
    const waysOut = expect.stringMatching(/is kept.*member add.*--force-new-cluster/);
    await expect(start(name, undefined, flags)).rejects.toMatchObject({ reason: 'removed', message: waysOut });
    running.delete(name);
  }

  it('get a new cluster ID at every bootstrap with the same flags, which `doctor` distinguishes', async () => {
    const first = await stoppedCluster();
    const emptied = ['a', 'b', 'c'].map((name) => start(name, undefined, { 'data-dir': join(folder, `${name}2`) }));
    const [twin] = await Promise.all(emptied);
    await write('a', 'twin');
    expect(await clusterIdAt('a')).not.toBe(first);
    await stop('c');
    await start('c');
    expect(await clusterIdAt('c')).toBe(first);
    await expect
      .poll(() => runCtl(['doctor', `--endpoints=${twin?.clientUrls.join()}`, '--timeout=60s']))
      .toMatchObject({ code: 1, output: expect.stringContaining('2 different clusters') });
  });

  it('stay stopped after `member remove`, also while no peer runs', async () => {
    await startAll();
    const [a, c] = [(await running.get('a')) as RunningServer, await running.get('c')];
    await write('c', 'v');
    await changeMembership(a, memberRemove, { ID: await idOf(a, urls['c'] ?? '') });
    expect(await c?.done).toBe('removed');
    await stopAll();
    await expectRemoved('c');
  });

  it('stay stopped after a forced recovery, until one of them is forced without a running successor', async () => {
    const first = await stoppedCluster();
    await start('a', undefined, FORCE);
    const second = await clusterIdAt('a');
    for (const name of ['b', 'c']) expect(await (await start(name)).done).toBe('removed');
    await expectRemoved('b', FORCE);
    await stopAll();
    await expectRemoved('b', FORCE);
    for (const name of ['b', 'c']) await expectRemoved(name);
    await start('b', undefined, FORCE);
    await stop('b');
    const client = await connect(await start('b'), { timeout: 30_000 });
    expect((await client.kv.get('k'))?.text()).toBe('kept');
    await client.close();
    const third = await clusterIdAt('b');
    expect([successionOf(second, first), successionOf(third, first)]).toEqual(['forced', 'forced']);
    expect(third).not.toBe(second);
  });

  it('learn of their removal after a second forced recovery', async () => {
    await stoppedCluster();
    for (const flags of [FORCE, {}, FORCE]) {
      await start('a', undefined, flags);
      await stop('a');
    }
    await start('a');
    let reason: string | undefined;
    void (await start('b')).done.then((ended) => (reason = ended));
    await expect.poll(() => reason).toBe('removed');
  });

  it('finish a forced recovery that crashed before it wrote identity.json', async () => {
    await stoppedCluster();
    const file = join(folder, 'a', 'identity.json');
    const before = readFileSync(file);
    await start('a', undefined, FORCE);
    const forced = await clusterIdAt('a');
    await stopAll();
    writeFileSync(file, before);
    await start('a', undefined, FORCE);
    await write('a', 'v');
    expect(await clusterIdAt('a')).toBe(forced);
  });

  it('wait for each other to bootstrap, and can be stopped while waiting', async () => {
    const stopping = new AbortController();
    const first = start('a', stopping.signal);
    running.delete('a');
    const late = start('b');
    await expect
      .poll(() => lines.filter((line) => line.includes('waiting for the other initial members')).length)
      .toBe(2);
    stopping.abort();
    await expect(first).rejects.toMatchObject({ reason: 'stopped' });
    // The restarted member keeps its identity, which is stored on its disk.
    await Promise.all([start('a'), start('c'), late]);
    await write('a', 'v');
  });

  it('keep an acknowledged write after one of the two members that stored it loses its disk', async () => {
    await Promise.all(['a', 'b', 'c'].map((name) => start(name)));
    await write('a', 'first');
    await stop('c');
    await write('a', 'acknowledged');
    await Promise.all([stop('a'), stop('b')]);
    loseDisk('b');
    const emptied = start('b');
    const late = await start('c');
    await expect.poll(() => lines.some((line) => line.startsWith('b: the cluster knows this member'))).toBe(true);
    // If b could vote, b and c would form a quorum that lacks the acknowledged write.
    await expect(
      connect(late, { connectTimeout: 2_000, timeout: 1_000 }).then((client) => client.kv.get('k')),
    ).rejects.toThrow(/UNAVAILABLE|DEADLINE|NO_LEADER|TIMEOUT/);
    const back = await start('a');
    const client = await connect(back, { timeout: 30_000 });
    expect((await client.kv.get('k'))?.text()).toBe('acknowledged');
    await client.close();
    // Follow the advice in the member's log: remove the member and add it again.
    const url = urls['b'] ?? '';
    await changeMembership(back, memberRemove, { ID: await idOf(back, url) });
    await changeMembership(back, memberAdd, { peerURLs: [url], isLearner: false });
    const replaced = await connect(await emptied, { timeout: 30_000, connectTimeout: 30_000 });
    expect((await replaced.kv.get('k'))?.text()).toBe('acknowledged');
    await replaced.close();
  });

  it('ignore --force-new-cluster while peers are running', async () => {
    await Promise.all(['a', 'b', 'c'].map((name) => start(name)));
    await write('a', 'first');
    await stop('c');
    await write('a', 'acknowledged');
    const late = await start('c', undefined, { 'force-new-cluster': true });
    const client = await connect(late, { timeout: 30_000 });
    expect((await client.kv.get('k'))?.text()).toBe('acknowledged');
    await client.close();
    expect(lines.find((line) => line.includes('force-new-cluster'))).toMatch(/^c: .* [ab] is running and may have/);
    // The flag is also ignored if it stays set and this member starts first.
    await write('a', 'newest');
    await Promise.all(['a', 'b', 'c'].map(stop));
    const again = start('c', undefined, { 'force-new-cluster': true });
    await Promise.all([again, start('a'), start('b')]);
    const { members } = await callMember(await again, memberList, { linearizable: true });
    expect(members).toHaveLength(3);
  });

  it('can be reduced to one member with --force-new-cluster, which then accepts new members', async () => {
    await Promise.all(['a', 'b', 'c'].map((name) => start(name)));
    await write('a', 'kept');
    await Promise.all(['a', 'b', 'c'].map(stop));
    const alone = await start('a', undefined, { 'force-new-cluster': true });
    const client = await connect(alone, { timeout: 30_000 });
    expect((await client.kv.get('k'))?.text()).toBe('kept');
    await client.kv.put('k', 'alone');
    // The former members learn that they were removed, although their own data still lists them.
    for (const name of ['b', 'c']) expect(await (await start(name)).done).toBe('removed');
    running.delete('b');
    running.delete('c');
    await client.close();
    const url = `http://127.0.0.1:${await freePort()}`;
    await changeMembership(alone, memberAdd, { peerURLs: [url], isLearner: false });
    urls = { ...urls, d: url };
    // The new member has the flag too, because all pods of a StatefulSet get the same flags.
    await start('d', undefined, { 'initial-cluster-state': 'existing', 'force-new-cluster': true });
    await expect.poll(async () => (await callMember(alone, memberList, { linearizable: true })).members.length).toBe(2);
    await stop('a');
    // The flag is still set, but must not remove the new member.
    const again = await start('a', undefined, { 'force-new-cluster': true });
    const { members } = await callMember(again, memberList, { linearizable: true });
    expect(members).toHaveLength(2);
    expect(lines.filter((line) => line.includes('the only member of its cluster'))).toHaveLength(1);
  });

  it('ignore --force-new-cluster if their disks are empty, and bootstrap one cluster together', async () => {
    const servers = ['a', 'b', 'c'].map((name) => start(name, undefined, { 'force-new-cluster': true }));
    await write('a', 'v');
    for (const server of await Promise.all(servers)) {
      expect((await callMember(server, memberList, { linearizable: true })).members).toHaveLength(3);
    }
  });
});

it('a member that crashed while joining tries to join again, and does not bootstrap', async () => {
  const config = createConfig({
    'initial-cluster': 'default=http://127.0.0.1:2380,other=http://127.0.0.1:1',
    'listen-peer-urls': 'http://127.0.0.1:0',
    'initial-advertise-peer-urls': 'http://127.0.0.1:2380',
    'initial-cluster-state': 'existing',
  });
  const file = new MemoryIdentityFile();
  const joined = { clusterId: CLUSTER, memberId: 7n, bootstrapDisks: new Map(), isAlone: false } as const;
  await writeIdentity(file, { ...joined, phase: 'creating' });
  const starting = bootstrapOrJoin(config, file, {
    peerPort: new StartupPeerPort(),
    discardData: () => Promise.resolve(),
    certificates: undefined,
    logger: silentLogger,
    signal: AbortSignal.abort(),
    resolveSrv: () => Promise.reject(new Error('unexpected DNS query')),
  });
  await expect(starting).rejects.toMatchObject({ reason: 'stopped' });
});
