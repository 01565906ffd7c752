/** Tests peer TLS, with a separate certificate for each member. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import type { OptionName } from '../../../server/config/config-options.ts';
import type { Logger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { Authority } from '../../harness/certificates.ts';
import { freePort } from '../../harness/ports.ts';
import {
  callMember,
  changeMembership,
  idOf,
  memberAdd,
  memberList,
  memberUpdate,
  untilVoting,
} from '../../integration/members-client.ts';

/** Long client timeouts, for a busy machine. */
const LONG_TIMEOUTS = { timeout: 60_000, connectTimeout: 60_000 };

type Options = Partial<Record<OptionName, unknown>>;

const names = ['a', 'b', 'c', 'd'] as const;
type Name = (typeof names)[number];

let authority: Authority;
let folder: string;
let ports: Readonly<Record<Name, number>>;
const running = new Map<Name, RunningServer>();
const logged: string[] = [];

beforeAll(() => {
  authority = new Authority();
  for (const name of names) authority.issue(name);
});
afterEach(async () => {
  await Promise.all([...running.values()].map((server) => server.stop()));
  running.clear();
  logged.length = 0;
  rmSync(folder, { recursive: true });
});

async function begin(): Promise<void> {
  folder = mkdtempSync(join(tmpdir(), 'quorate-secure-'));
  const found = await Promise.all(names.map(async (name) => [name, await freePort()] as const));
  ports = Object.fromEntries(found) as typeof ports;
}

/** With a host name, as in Kubernetes, members also dial the last known address and drop the slower connection. */
const urlOf = (name: Name, scheme = 'https'): string => `${scheme}://localhost:${ports[name]}`;

function certificateOf(name: Name): Options {
  const [cert, key] = [join(authority.folder, `${name}.pem`), join(authority.folder, `${name}.key`)];
  return { 'peer-cert-file': cert, 'peer-key-file': key, 'peer-trusted-ca-file': authority.certFile };
}

async function start(name: Name, options: Options, scheme = 'https'): Promise<RunningServer> {
  const say = (text: string, facts?: object): void =>
    void logged.push(`${name}: ${text} ${Object.values(facts ?? {}).join(' ')}`);
  const logger: Logger = { debug: () => undefined, info: say, warn: say, error: say };
  const config = createConfig({
    name,
    'data-dir': join(folder, name),
    'heartbeat-interval': 100,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': urlOf(name, scheme),
    'initial-cluster': (['a', 'b', 'c'] as const).map((other) => `${other}=${urlOf(other, scheme)}`).join(),
    ...options,
  });
  const server = await startServer(config, { logger });
  running.set(name, server);
  return server;
}

async function stop(name: Name): Promise<void> {
  await running.get(name)?.stop();
  running.delete(name);
}

it('with peer TLS, members bootstrap, tolerate a failure, and send a snapshot to a fourth member', async () => {
  await begin();
  const short = { 'snapshot-count': 10, 'snapshot-catchup-entries': 0 };
  const initialMembers = ['a', 'b', 'c'] as const;
  const [first, second] = await Promise.all(
    initialMembers.map((name) => start(name, { ...certificateOf(name), ...short })),
  );
  expect(first?.peerUrls).toEqual([urlOf('a')]);
  const client = await connect(
    initialMembers.flatMap((name) => running.get(name)?.clientUrls ?? []),
    LONG_TIMEOUTS,
  );
  for (let count = 0; count < 50; count += 1) await client.kv.put(`k${count}`, 'v');
  await stop('a');
  await client.kv.put('k', 'after');
  await start('a', { ...certificateOf('a'), ...short });
  const asked = second as RunningServer;
  await changeMembership(asked, memberAdd, { peerURLs: [urlOf('d')], isLearner: false });
  const cluster = names.map((name) => `${name}=${urlOf(name)}`).join();
  const joining = { 'initial-cluster': cluster, 'initial-cluster-state': 'existing' };
  const fourth = await start('d', { ...certificateOf('d'), ...short, ...joining });
  await untilVoting(fourth, asked);
  const own = await connect(fourth, LONG_TIMEOUTS);
  expect((await own.kv.get('k', { consistency: 'serializable' }))?.text()).toBe('after');
  expect(logged.filter((line) => line.includes('caller refused'))).toEqual([]);
  expect(logged.join('\n')).toMatch(/d: .*snapshot/);
  await Promise.all([own.close(), client.close()]);
});

it('members bootstrap with self-signed certificates, and reuse them after a restart', {
  tags: 'expensive',
}, async () => {
  await begin();
  const initialMembers = ['a', 'b', 'c'] as const;
  const own = { 'peer-auto-tls': true, 'auto-tls': true, 'listen-client-urls': 'https://127.0.0.1:0' };
  const [first] = await Promise.all(initialMembers.map((name) => start(name, own)));
  const client = await connect(first as RunningServer, LONG_TIMEOUTS);
  await client.kv.put('k', 'v');
  await client.close();
  await stop('a');
  const ca = readFileSync(join(folder, 'a/fixtures/client/cert.pem'));
  const again = await connect((await start('a', own)).clientUrls, { tls: { ca }, ...LONG_TIMEOUTS });
  expect((await again.kv.get('k'))?.text()).toBe('v');
  await again.close();
  expect(logged.filter((line) => line.includes('generated a self-signed certificate'))).toHaveLength(
    2 * initialMembers.length,
  );
});

it('members switch from plaintext to TLS one at a time, without a failed write', { tags: 'expensive' }, async () => {
  await begin();
  const initialMembers = ['a', 'b', 'c'] as const;
  const clientPorts = { a: await freePort(), b: await freePort(), c: await freePort() };
  const at = (name: 'a' | 'b' | 'c'): Options => ({
    'listen-client-urls': `http://127.0.0.1:${clientPorts[name]}`,
    'initial-cluster': initialMembers.map((other) => `${other}=${urlOf(other, 'http')}`).join(),
  });
  await Promise.all(initialMembers.map((name) => start(name, at(name), 'http')));
  const client = await connect(
    initialMembers.map((name) => `127.0.0.1:${clientPorts[name]}`),
    LONG_TIMEOUTS,
  );
  let isOver = false;
  let writes = 0;
  const writing = (async () => {
    for (; !isOver; writes += 1) await client.kv.put('count', String(writes));
  })();
  for (const name of initialMembers) {
    await stop(name);
    await start(name, { ...at(name), ...certificateOf(name) }, 'http');
    await client.kv.put('k', name);
  }
  for (const name of initialMembers) {
    const server = running.get(name) as RunningServer;
    const id = await idOf(server, urlOf(name, 'http'));
    await changeMembership(server, memberUpdate, { ID: id, peerURLs: [urlOf(name)] });
    await stop(name);
    await start(name, { ...at(name), ...certificateOf(name) });
    await client.kv.put('k', name);
  }
  isOver = true;
  await writing;
  const { members } = await callMember(running.get('a') as RunningServer, memberList, { linearizable: true });
  expect(members.flatMap(({ peerURLs }) => peerURLs).toSorted()).toEqual(
    initialMembers.map((name) => urlOf(name)).toSorted(),
  );
  await client.close();
  expect(writes).toBeGreaterThan(10);
});
