/** Tests etcd-compatible member discovery through DNS SRV records. */
import { Resolver } from 'node:dns/promises';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { DnsServer } from '../../harness/dns-server.ts';
import { freePort } from '../../harness/ports.ts';
import { callMember, changeMembership, memberAdd, memberList } from '../../integration/members-client.ts';

const NAME = '_etcd-server._tcp.example.test';
const SECURE = '_etcd-server-ssl._tcp.example.test';
let folder: string;
let dns: DnsServer;
/** A resolver that queries only the test's DNS server. */
let resolver: Resolver;
let ports: readonly number[];
let lines: string[];
const running = new Map<number, Promise<RunningServer>>();

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-discovery-'));
  dns = new DnsServer();
  resolver = new Resolver();
  resolver.setServers([await dns.listen()]);
  ports = await Promise.all([1, 2, 3].map(() => freePort()));
  lines = [];
});
afterEach(async () => {
  await Promise.all([...running.keys()].map(stop));
  await dns.close();
  rmSync(folder, { recursive: true });
});

const record = (place: number): string => `localhost:${ports[place]}`;

function start(place: number, more: object = {}, signal?: AbortSignal): Promise<RunningServer> {
  const config = createConfig({
    name: `m${place}`,
    'data-dir': join(folder, `${place}`),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': `http://127.0.0.1:${ports[place]}`,
    'discovery-srv': 'example.test',
    ...more,
  });
  const log = (text: string, fields?: object): number =>
    lines.push(`m${place}: ${text} ${inspect(fields, { breakLength: Infinity })}`);
  const logger = { ...silentLogger, info: log, warn: log };
  const server = startServer(config, {
    logger,
    resolveSrv: (name) => resolver.resolveSrv(name),
    ...(signal !== undefined && { signal }),
  });
  running.set(place, server);
  return server;
}

async function stop(place: number): Promise<void> {
  const server = running.get(place);
  running.delete(place);
  await (await server)?.stop();
}

const untilLogged = (text: string): Promise<void> =>
  expect.poll(() => lines.some((line) => line.includes(text))).toBe(true);

it('DNS discovery waits for late SRV records, and is skipped once the member has data', {
  tags: 'expensive',
  timeout: 30_000,
}, async () => {
  dns.records.set(NAME, [record(1)]);
  const first = start(0);
  await untilLogged(`${NAME} does not name this member, at http://127.0.0.1:${ports[0]}`);
  dns.records.set(NAME, [record(1), record(0)]);
  await untilLogged('members found in DNS');
  // m0 is now waiting for m1, which will see a third record.
  dns.records.set(NAME, [record(2), record(1), record(0)]);
  const others = [start(1), start(2)];
  const client = await connect(await first, { timeout: 30_000, connectTimeout: 30_000 });
  await client.kv.put('k', 'v');
  const namesAt = async (server: RunningServer): Promise<readonly string[]> =>
    (await callMember(server, memberList, { linearizable: true })).members.map(({ name }) => name).sort();
  await expect.poll(async () => namesAt(await first)).toEqual(['m0', 'm1', 'm2']);
  await client.close();

  await Promise.all(others);
  await stop(0);
  dns.records.clear();
  expect(await namesAt(await start(0))).toEqual(['m0', 'm1', 'm2']);
});

it('DNS discovery joins an existing cluster whose SRV records omit the new member', { tags: 'expensive' }, async () => {
  dns.records.set('_etcd-server-blue._tcp.example.test', [record(0)]);
  const blue = { 'discovery-srv-name': 'blue' };
  const first = await start(0, blue);
  await changeMembership(first, memberAdd, { peerURLs: [`http://127.0.0.1:${ports[1]}`], isLearner: false });
  await start(1, { ...blue, 'initial-cluster-state': 'existing' });
  const { members } = await callMember(first, memberList, { linearizable: true });
  expect(members).toHaveLength(2);
});

it.each<[string, string, () => readonly string[], string]>([
  ['are missing', 'other.test', () => [record(0)], `${NAME} has no SRV record`],
  ['are for TLS only', SECURE, () => [record(0)], `${NAME} does not name this member`],
  ['list this member twice', NAME, () => [record(0), `127.0.0.1:${ports[0]}`], 'more than once'],
])('DNS discovery logs why it waits, and can be aborted, when the SRV records %s', async (_, name, records, reason) => {
  dns.records.set(name, records());
  const stopping = new AbortController();
  const server = start(0, {}, stopping.signal);
  running.clear();
  await untilLogged(reason.replace('PORT', String(ports[0])));
  stopping.abort();
  await expect(server).rejects.toMatchObject({ reason: 'stopped' });
});
