/** Tests the automatic bootstrap after all disks are lost: revisions and fencing tokens must never be reused. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { Client as EtcdClient, credentials } from '@grpc/grpc-js';
import { afterEach, expect, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { parseEndpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';
import { untilVoting } from '../../integration/members-client.ts';
import { WatchClient } from '../rpc/watch-client.ts';

const running = new Map<string, Promise<RunningServer>>();
const clients: Client[] = [];
let urls: Readonly<Record<string, string>> = {};
let lines: string[] = [];
/** The data directory of the member `late`, or undefined to keep its data in memory. */
let folder: string | undefined;
let withSmallRevisions: readonly string[] = [];
let replicas = 5;
let clusterToken = 'first';
const readScale = () => Promise.resolve({ firstNumber: 0, replicas, isDeleted: false });

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close({ timeout: 1_000 })));
  await stop(...running.keys());
  if (folder !== undefined) rmSync(folder, { recursive: true });
  folder = undefined;
});

async function place(...names: readonly string[]): Promise<void> {
  const ports = await Promise.all(names.map(() => freePort()));
  urls = Object.fromEntries(names.map((name, at) => [name, `http://127.0.0.1:${ports[at]}`]));
  lines = [];
  replicas = 5;
  clusterToken = 'first';
  withSmallRevisions = [];
}

/**
 * Starts a member in memory, so that every start is like one after disk loss. Only `late` can have a data directory.
 */
function start(
  name: string,
  joinsByItself = true,
  initial = Object.keys(urls).filter((each) => !each.startsWith('late')),
  signal = new AbortController().signal,
) {
  const config = createConfig({
    name,
    'data-dir': name === 'late' && folder !== undefined ? folder : ':memory:',
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': urls[name],
    'initial-cluster': [...new Set([...initial, name])].map((each) => `${each}=${urls[each]}`).join(),
    'initial-cluster-token': clusterToken,
    'initial-cluster-state': initial.includes(name) ? 'new' : 'existing',
  });
  const log = (text: string, fields = {}): number => lines.push(`${name}: ${text} ${inspect(fields)}`);
  const logger = { ...silentLogger, info: log, warn: log, error: log };
  const laterPeerUrls = Object.keys(urls)
    .filter((each) => joinsByItself && each.startsWith('late'))
    .flatMap((each) => urls[each] ?? [])
    .map(parseEndpointUrl);
  const smallRevisions = withSmallRevisions.includes(name);
  const server = startServer(
    { ...config, joinsByItself, laterPeerUrls, smallRevisions },
    { logger, signal, readScale },
  );
  running.set(name, server);
  return server;
}

async function stop(...names: readonly string[]): Promise<void> {
  const servers = names.map((name) => running.get(name));
  for (const name of names) running.delete(name);
  await Promise.all(servers.map(async (server) => (await server)?.stop()));
}

async function clientOf(server: Promise<RunningServer>): Promise<Client> {
  const client = await connect(await server, { timeout: 30_000, connectTimeout: 30_000 });
  clients.push(client);
  return client;
}

interface Numbers {
  readonly revision: number;
  readonly token: number;
}

async function numbersOf(client: Client): Promise<Numbers> {
  const { revision } = await client.kv.put('k', 'v');
  const token = await client.mutex('m').run(async (lock) => lock.token);
  return { revision, token };
}

function expectLater(later: Numbers, earlier: Numbers): void {
  expect(later.revision).toBeGreaterThan(earlier.revision);
  expect(later.token).toBeGreaterThan(earlier.token);
}

it('a cluster that bootstraps again after total data loss has higher revisions and cancels old watches', async () => {
  await place('a', 'b', 'c', 'late');
  await Promise.all([start('a'), start('b'), start('c')]);
  const earlier = await numbersOf(await clientOf(start('late')));
  await stop('a', 'b', 'c', 'late');
  const [first] = [start('a'), start('b'), start('c')];
  const client = await clientOf(first);
  const later = await numbersOf(client);
  expectLater(later, earlier);
  const connection = new EtcdClient(
    (await first).clientUrls[0]?.replace('http://', '') ?? '',
    credentials.createInsecure(),
  );
  const watch = new WatchClient(connection);
  watch.create('k', { startRevision: BigInt(earlier.revision + 1) });
  await watch.until(() => watch.responses.some(({ canceled }) => canceled));
  expect(watch.responses.at(-1)).toMatchObject({ compactRevision: BigInt(later.revision - 1) });
  connection.close();
  const late = await clientOf(start('late'));
  expect((await late.kv.get('k'))?.modRevision).toBe(later.revision);
  expectLater(await numbersOf(late), later);
});

it('with --small-revisions, a bootstrap after total data loss raises fencing tokens and revisions (at most 14 digits)', async () => {
  await place('a', 'b', 'c', 'late');
  withSmallRevisions = ['a', 'b', 'c'];
  await Promise.all([start('a'), start('b'), start('c')]);
  const earlier = await numbersOf(await clientOf(start('late')));
  await stop('a', 'b', 'c', 'late');
  const [first] = [start('a'), start('b'), start('c')];
  const later = await numbersOf(await clientOf(first));
  expectLater(later, earlier);
  expect(later.revision).toBeLessThan(1e14);
  expect(earlier.token).toBeGreaterThan(30 * earlier.revision);
});

it('a member with --small-revisions warns that revisions exceed 14 digits if another initial member lacks the flag', async () => {
  await place('a', 'b', 'c');
  withSmallRevisions = ['a', 'b'];
  const [a, , c] = await Promise.all([clientOf(start('a')), clientOf(start('b')), clientOf(start('c'))]);
  const { revision } = await a.kv.put('k', 'v');
  expect((await c.kv.get('k'))?.modRevision).toBe(revision);
  expect((await a.admin.maintenance.status()).warnings.join()).toContain('more than 14 digits');
});

it('a single member that bootstraps again after data loss continues at higher revisions', async () => {
  await place('a');
  const earlier = await numbersOf(await clientOf(start('a')));
  await stop('a');
  expectLater(await numbersOf(await clientOf(start('a'))), earlier);
});

it('three members that all lose their disks bootstrap a new cluster, even if one was already waiting to rejoin', async () => {
  await place('a', 'b', 'c');
  await Promise.all([start('a'), start('b'), start('c')]);
  await stop('a', 'b');
  const first = start('a');
  await expect.poll(() => lines.some((line) => line.startsWith('a: the cluster knows this member'))).toBe(true);
  await stop('c');
  await Promise.all([start('b'), start('c')]);
  await (await clientOf(first)).kv.put('k', 'v');
});

const INITIAL = ['a', 'b', 'c'];
const untilLogged = (text: string): Promise<void> =>
  expect.poll(() => lines.join('\n'), { timeout: 30_000 }).toContain(text);

async function leaveOnlyFourthMember(): Promise<void> {
  await place(...INITIAL, 'late-3');
  const [first] = await Promise.all([start('a'), start('b'), start('c')]);
  const late = await start('late-3');
  await untilVoting(late, first);
  await stop(...INITIAL);
}

/** Restarts the initial members empty beside a fourth member with data, stops that member, and expects them to wait. */
async function loseInitialDisks(arePods: boolean, signal?: AbortSignal): Promise<Promise<RunningServer>[]> {
  await leaveOnlyFourthMember();
  const emptied = INITIAL.map((name) => start(name, arePods, undefined, signal));
  await untilLogged('its data directory is empty');
  await stop('late-3');
  await untilLogged("had this cluster's data, and no longer responds");
  await untilLogged('restart the waiting members');
  expect(await Promise.race([...emptied, Promise.resolve('still waiting')])).toBe('still waiting');
  return emptied;
}

it.each([
  ['the pod that had the data returns empty', () => start('late-3')],
  ['the StatefulSet no longer has the pod that had the data', async () => (replicas = 3)],
])('initial pods that lost their disks bootstrap only when %s', async (_, release) => {
  const emptied = await loseInitialDisks(true);
  await Promise.all([release(), ...emptied]);
});

it.each([
  ['static members bootstrap beside an old member', false],
  ['pods bootstrap when the last old pod has stopped', true],
])('with a new cluster token, %s', async (_, arePods) => {
  await leaveOnlyFourthMember();
  clusterToken = 'second';
  const installed = Promise.all(INITIAL.map((name) => start(name, arePods, undefined, AbortSignal.timeout(40_000))));
  if (arePods) {
    await untilLogged('its data directory is empty');
    await stop('late-3');
  }
  await expect(installed).resolves.toHaveLength(3);
});

it('static members that lost their disks and were dialed by an added member bootstrap only after a restart', async () => {
  const stopping = new AbortController();
  const emptied = await loseInitialDisks(false, stopping.signal);
  stopping.abort();
  await Promise.allSettled(emptied);
  await Promise.all(INITIAL.map((name) => start(name, false)));
});

it("three initial members that lost their disks delay a new bootstrap while a fourth member's pod does not respond", async () => {
  await place('a', 'b', 'c', 'late');
  // A host name that resolves stands for a pod that exists.
  urls = { ...urls, late: urls['late']?.replace('127.0.0.1', 'localhost') ?? '' };
  folder = mkdtempSync(join(tmpdir(), 'quorate-second-bootstrap-'));
  const initial = ['a', 'b', 'c'].map((name) => start(name));
  const isWaitedFor = (): boolean => lines.some((line) => line.includes('waiting for the other initial members'));
  await expect.poll(isWaitedFor).toBe(true);
  // `late` reports that it has no data, which unblocks the bootstrap.
  const late = await start('late');
  await Promise.all(initial);
  await untilVoting(late, late);
  await stop('a', 'b', 'c', 'late');
  lines = [];
  withSmallRevisions = [];
  const stopping = new AbortController();
  const emptied = ['a', 'b', 'c'].map((name) => start(name, true, undefined, stopping.signal));
  for (const name of ['a', 'b', 'c']) running.delete(name);
  await expect.poll(isWaitedFor).toBe(true);
  void start('late');
  await expect.poll(() => lines.some((line) => line.includes('its data directory is empty'))).toBe(true);
  expect(await Promise.race([...emptied, Promise.resolve('still waiting')])).toBe('still waiting');
  stopping.abort();
  expect((await Promise.allSettled(emptied)).map(({ status }) => status)).toEqual(Array(3).fill('rejected'));
});

it("a new cluster starts at revision 1 if a member's release is too old to support a time-based initial revision", async () => {
  await place('a', 'b', 'c');
  const [first] = await Promise.all([start('a'), start('b', false), start('c')]);
  expect((await (await clientOf(Promise.resolve(first))).kv.put('k', 'v')).revision).toBe(2);
});

it('a statically configured cluster starts at revision 1, like etcd', async () => {
  await place('a', 'b');
  const [first] = await Promise.all([start('a', false), start('b', false)]);
  expect((await (await clientOf(Promise.resolve(first))).kv.put('k', 'v')).revision).toBe(2);
});
