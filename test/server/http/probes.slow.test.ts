/** Tests the Kubernetes probes of real members: live from the start, and ready only while they can serve. */
import { mkdtempSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { parseEndpointUrl } from '../../../server/lib/endpoint-url.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';

const names = ['a', 'b', 'c'] as const;
let folder: string;
let peerUrls: readonly string[];
let probeUrls: readonly string[];
let running: Promise<RunningServer>[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-probes-'));
  const ports = await Promise.all(Array.from({ length: 6 }, () => freePort()));
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  peerUrls = urls.slice(0, 3);
  probeUrls = urls.slice(3);
  running = [];
});
afterEach(async () => {
  await Promise.all(running.map(async (server) => (await server).stop()));
  rmSync(folder, { recursive: true });
});

function start(place: number, members: number = names.length): Promise<RunningServer> {
  const config = createConfig({
    name: names[place],
    'data-dir': join(folder, `${place}`),
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': peerUrls[place],
    'listen-metrics-urls': probeUrls[place],
    'initial-cluster': names
      .slice(0, members)
      .map((name, at) => `${name}=${peerUrls[at]}`)
      .join(),
  });
  const server = startServer(config);
  running.push(server);
  return server;
}

/** Returns the HTTP status of a probe, or 0 if the connection fails. */
async function statusOf(place: number, path: string): Promise<number> {
  return fetch(`${probeUrls[place]}${path}`).then(
    ({ status }) => status,
    () => 0,
  );
}

it('/livez passes with or without a quorum, and /readyz passes only with a quorum', { tags: 'expensive' }, async () => {
  const first = start(0);
  await expect.poll(() => statusOf(0, '/livez')).toBe(200);
  expect(await Promise.race([first, Promise.resolve('waits')])).toBe('waits');
  expect([await statusOf(0, '/readyz'), await statusOf(0, '/health')]).toEqual([503, 503]);

  const others = [start(1), start(2)];
  for (const place of [0, 1, 2]) await expect.poll(() => statusOf(place, '/readyz')).toBe(200);
  expect(await statusOf(0, '/health')).toBe(200);
  expect((await first).metricsUrls).toEqual([probeUrls[0]]);

  for (const other of others) await (await other).stop();
  expect(await statusOf(1, '/livez')).toBe(0);
  await expect.poll(() => statusOf(0, '/readyz')).toBe(503);
  expect([await statusOf(0, '/livez'), await statusOf(0, '/health')]).toEqual([200, 503]);
  const body = await (await fetch(`${probeUrls[0]}/readyz`)).text();
  expect(body).toMatch(/\[\+\]voter ok\n[^]*\[-\]quorum failed: no majority for \d+ s/);
});

it('a member exports etcd_server_has_leader 0 while it waits to bootstrap', { tags: 'expensive' }, async () => {
  void start(0);
  await expect.poll(() => statusOf(0, '/livez')).toBe(200);
  const metrics = await (await fetch(`${probeUrls[0]}/metrics`)).text();
  await Promise.all([start(1), start(2)]);
  expect(metrics).toContain('\netcd_server_has_leader 0\n');
});

it('/readyz fails as soon as the shutdown begins', async () => {
  const server = await start(0, 1);
  await expect.poll(() => statusOf(0, '/readyz')).toBe(200);
  const { host, port } = parseEndpointUrl(probeUrls[0] ?? '');
  const socket = connect(port, host);
  const answer = text(socket);
  socket.write('GET /readyz HTTP/1.1\r\nHost: a\r\n');
  // Once a later connection gets a response, the server has read the first part of this request.
  expect(await statusOf(0, '/livez')).toBe(200);
  const stopped = server.stop();
  socket.write('\r\n');
  expect(await answer).toMatch(/^HTTP\/1\.1 503 [^]*\n\[-\]shutdown failed: /);
  await stopped;
});

it('/livez fails after a disk write has hung for a minute', async () => {
  const write = Promise.withResolvers<void>();
  // A mock of a module would miss the modules that earlier test files have loaded.
  const handle = await open(folder);
  await handle.close();
  const writeFile = vi.spyOn(Object.getPrototypeOf(handle), 'writeFile').mockReturnValueOnce(write.promise);
  const server = start(0, 1);
  running = [];
  await expect.poll(() => writeFile.mock.calls).toHaveLength(1);
  writeFile.mockRestore();
  await expect.poll(() => statusOf(0, '/livez')).toBe(200);
  const now = systemClock.now.bind(systemClock);
  let ahead = 0;
  const clock = vi.spyOn(systemClock, 'now').mockImplementation(() => now() + ahead);
  await expect
    .poll(() => {
      ahead += 60_000;
      return statusOf(0, '/livez');
    })
    .toBe(503);
  clock.mockRestore();
  write.reject(new Error('the disk has failed'));
  await expect(server).rejects.toThrow('the disk has failed');
});

it('a member whose metrics port is in use fails to start before it creates its data directory', async () => {
  await start(0, 1);
  probeUrls = [probeUrls[0] ?? '', probeUrls[0] ?? ''];
  const second = start(1);
  running = running.slice(0, 1);
  await expect(second).rejects.toMatchObject({ reason: 'cannotListen' });
  expect(() => rmSync(join(folder, '1'), { recursive: true })).toThrow('ENOENT');
});
