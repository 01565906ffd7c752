/**
 * Tests that the data directory determines a member's identity, so bootstrap flags may change after the first start.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createConfig, type ServerConfig } from '../../../server/config/config.ts';
import { type Logger, silentLogger } from '../../../server/lib/logger.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { connect } from '../../../client/index.ts';
import { freePort } from '../../harness/ports.ts';
import { callMember, memberList } from '../../integration/members-client.ts';

let folder: string;
let running: RunningServer[] = [];
let lines: string[] = [];
const logger: Logger = { ...silentLogger, info: (text) => lines.push(text) };

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-moved-'));
  lines = [];
});

afterEach(async () => {
  await stopAll();
  rmSync(folder, { recursive: true });
});

async function stopAll(): Promise<void> {
  await Promise.all(running.map((server) => server.stop()));
  running = [];
}

async function start(
  options: Readonly<Record<string, string | undefined>>,
  change: (config: ServerConfig) => ServerConfig = (config) => config,
): Promise<RunningServer> {
  const config = createConfig({
    'data-dir': join(folder, options['name'] ?? 'default'),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    ...options,
  });
  const server = await startServer(change(config), { logger });
  running.push(server);
  return server;
}

async function valueAt(server: RunningServer, write?: string): Promise<string> {
  const client = await connect(server);
  try {
    if (write !== undefined) await client.kv.put('k', write);
    return Buffer.from((await client.kv.get('k'))?.value ?? []).toString();
  } finally {
    await client.close();
  }
}

const IGNORED = 'using the identity in the data directory: the bootstrap flags are ignored';

it('a single member keeps its data when its peer URLs, --initial-cluster-token and --initial-cluster change', {
  tags: 'expensive',
}, async () => {
  const first = await freePort();
  const second = await freePort();
  const initial = {
    'listen-peer-urls': `http://127.0.0.1:${first}`,
    'initial-cluster': `default=http://127.0.0.1:${first}`,
  };
  expect(await valueAt(await start(initial), 'v')).toBe('v');
  await stopAll();
  expect(await valueAt(await start(initial))).toBe('v');
  expect(lines).not.toContain(IGNORED);
  await stopAll();
  const moved = { ...initial, 'listen-peer-urls': `http://127.0.0.1:${second}`, 'initial-cluster-token': 'other' };
  expect(await valueAt(await start(moved))).toBe('v');
  expect(lines.filter((line) => line === IGNORED)).toHaveLength(1);
});

it('the members of a cluster keep their data when all peer URLs change at once', { tags: 'expensive' }, async () => {
  const names = ['a', 'b'];
  const startAll = async (ports: readonly number[]): Promise<RunningServer | undefined> => {
    const urls = ports.map((port) => `http://127.0.0.1:${port}`);
    const cluster = names.map((name, place) => `${name}=${urls[place]}`).join();
    const options = names.map((name, place) => ({ name, 'listen-peer-urls': urls[place], 'initial-cluster': cluster }));
    return (await Promise.all(options.map((one) => start(one))))[0];
  };
  const ports = [await freePort(), await freePort(), await freePort(), await freePort()];
  const before = await startAll(ports.slice(0, 2));
  if (before !== undefined) await valueAt(before, 'v');
  await stopAll();
  const after = await startAll(ports.slice(2));
  expect(after && (await valueAt(after))).toBe('v');
});

it('members change their peer URLs one by one, each started with the final --initial-cluster', {
  tags: 'expensive',
}, async () => {
  const names = ['a', 'b', 'c'];
  const urls = async () => Promise.all(names.map(async () => `http://127.0.0.1:${await freePort()}`));
  const [before, after] = [await urls(), await urls()];
  const startAt = (place: number, all: readonly string[]): Promise<RunningServer> =>
    start({
      name: names[place],
      'listen-peer-urls': all[place],
      'initial-cluster': names.map((name, at) => `${name}=${all[at]}`).join(),
    });
  const servers = await Promise.all(names.map((_, place) => startAt(place, before)));
  await valueAt(servers[0] as RunningServer, 'v');
  for (const [place, server] of servers.entries()) {
    await server.stop();
    expect(await valueAt(await startAt(place, after))).toBe('v');
  }
});

it('a StatefulSet member (--peer-service) that restarts with a new peer URL updates its entry in the member list', async () => {
  const startAt = async (url: string): Promise<RunningServer> => {
    const options = {
      'listen-peer-urls': url,
      'initial-advertise-peer-urls': url,
      'initial-cluster': `default=${url}`,
    };
    return start(options, (config) => ({ ...config, joinsByItself: true }));
  };
  await startAt(`http://127.0.0.1:${await freePort()}`);
  await stopAll();
  const url = `http://127.0.0.1:${await freePort()}`;
  const server = await startAt(url);
  await expect
    .poll(async () =>
      (await callMember(server, memberList, { linearizable: true })).members.flatMap(({ peerURLs }) => peerURLs),
    )
    .toEqual([url]);
});

it("a member rejects another member's data directory, and the error names both members", async () => {
  const port = await freePort();
  await start({ name: 'a', 'listen-peer-urls': 'http://127.0.0.1:0' });
  await stopAll();
  const other = { name: 'b', 'data-dir': join(folder, 'a'), 'listen-peer-urls': `http://127.0.0.1:${port}` };
  await expect(start(other)).rejects.toThrow(/belongs to "a".* this start is for "b".*: check --data-dir and --name/);
  await expect(start(other)).rejects.toMatchObject({ reason: 'badDataDir' });
});
