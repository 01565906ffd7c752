/** Real members on Unix sockets, with the SDK, quoratectl and etcdctl as clients. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, linkSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get, type RequestOptions } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect, createAdmin } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import { runCtl } from '../../../ctl/fake-host.ts';
import { Authority } from '../../../harness/certificates.ts';
import { newerEtcdFolder, requirePeer } from '../../../harness/etcd.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-unix-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const path = join(folder, 'client.sock');
const url = `unix://${path}`;
const authority = new Authority();
const { certFile, keyFile } = authority.issue('member', { san: 'DNS:localhost,DNS:client.sock' });
const tlsFlags = { 'cert-file': certFile, 'key-file': keyFile, 'trusted-ca-file': authority.certFile };

async function start(options: Parameters<typeof createConfig>[0] = {}) {
  const urls = { 'listen-client-urls': url, 'listen-peer-urls': 'http://127.0.0.1:0' };
  const timing = { 'heartbeat-interval': 20, 'election-timeout': 500 };
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls, ...timing, ...options }));
  onTestFinished(() => server.stop());
  return server;
}

function statusOf(socketPath: string, route: string): Promise<number | undefined> {
  return statusOfRequest({ socketPath, path: route });
}

function statusOfRequest(options: RequestOptions): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    get({ ...options, agent: false }, (reply) => resolve(reply.resume().statusCode)).on('error', reject);
  });
}

describe.each(['builtin', 'grpc-js'])('a member on Unix sockets with --grpc-server=%s', (kind) => {
  it('serves the SDK, quoratectl and HTTP, and removes its sockets when it stops', async () => {
    const [http, metrics] = [join(folder, 'http@1'), join(folder, 'metrics')];
    const server = await start({
      'grpc-server': kind,
      'listen-client-http-urls': `unix://${http}`,
      'listen-metrics-urls': `unix://${relative('.', metrics)}`,
    });
    const client = await connect(`unix://${relative('.', path)}`);
    await client.kv.put('a', 'one');
    await client.close();
    expect((await runCtl(['--endpoints', url, 'get', 'a'])).output).toContain('one');
    expect((await runCtl(['--endpoints', url, 'status'])).output).toContain(url);
    expect((await runCtl(['--endpoints', url, 'doctor'])).errors).toBe('');
    expect([await statusOf(http, '/kv/a'), await statusOf(metrics, '/metrics')]).toEqual([200, 200]);
    await server.stop();
    expect([path, http, metrics].filter((file) => existsSync(file))).toEqual([]);
  });

  it("accepts the socket's file name as HTTP Host header on the socket, but not on a TCP port", async () => {
    const free = createServer().listen(0, '127.0.0.1');
    await once(free, 'listening');
    const address = free.address();
    const port = typeof address === 'object' ? address?.port : undefined;
    await once(free.close(), 'close');
    await start({ 'grpc-server': kind, 'listen-client-urls': `${url},http://127.0.0.1:${port}` });
    const request = { path: '/kv/missing', headers: { host: 'client.sock' } };
    expect(await statusOfRequest({ ...request, socketPath: path })).toBe(404);
    expect(await statusOfRequest({ ...request, host: '127.0.0.1', port })).toBe(421);
  });

  it('completes concurrent TLS handshakes, and requires a client certificate', async () => {
    await start({ 'grpc-server': kind, 'listen-client-urls': `unixs://${path}`, ...tlsFlags });
    const status = (tls: object) => {
      const admin = createAdmin(`unixs://${path}`, { tls: { caFile: authority.certFile, ...tls } });
      onTestFinished(() => admin.close());
      return admin.maintenance.status({ endpoint: `unixs://${path}` });
    };
    await Promise.all([1, 2, 3, 4].map(() => status({ certFile, keyFile })));
    await expect(status({})).rejects.toThrow('mutual TLS');
    await expect(status({ certFile, keyFile, serverName: 'other' })).rejects.toThrow('certificate was refused');
  });
});

it.runIf(requirePeer('etcd 3.5'))(
  'a member serves etcdctl on Unix sockets with absolute and relative paths',
  async () => {
    await start({ 'listen-client-urls': `${url},unixs://${folder}/localhost:2379`, ...tlsFlags });
    const etcdctl = (...args: string[]) => promisify(execFile)(join(newerEtcdFolder, 'etcdctl'), args, { cwd: folder });
    await etcdctl('--endpoints', url, 'put', 'a', 'one');
    const tls = ['--cacert', authority.certFile, '--cert', certFile, '--key', keyFile];
    expect((await etcdctl('--endpoints', 'unixs://localhost:2379', ...tls, 'get', 'a')).stdout).toBe('a\none\n');
  },
);

it('a member replaces a stale Unix socket file', async () => {
  const crashed = createServer().listen(join(folder, 'crashed'));
  await once(crashed, 'listening');
  linkSync(join(folder, 'crashed'), path);
  await once(crashed.close(), 'close');
  await start();
  expect(await statusOf(path, '/version')).toBe(200);
});

it('a member fails to start instead of replacing a Unix socket in use or a regular file', async () => {
  await start();
  await expect(start()).rejects.toThrow('another listener is using the socket');
  expect(await statusOf(path, '/version')).toBe(200);
  const file = join(folder, 'notes');
  writeFileSync(file, 'kept');
  await expect(start({ 'listen-metrics-urls': `unix://${file}` })).rejects.toThrow('is not a socket');
  expect(readFileSync(file, 'utf8')).toBe('kept');
  await expect(start({ 'listen-client-urls': `unix://${folder}/missing/a` })).rejects.toThrow('ENOENT');
});

it("quoratectl does not connect to a Unix socket that it knows only from a member's advertised client URLs", async () => {
  let dials = 0;
  const other = createServer((socket) => {
    dials += 1;
    socket.destroy();
  }).listen(join(folder, 'other'));
  onTestFinished(() => void other.close());
  const advertised = `unix://${folder}/other`;
  await start({ 'advertise-client-urls': advertised });
  await expect.poll(async () => (await runCtl(['--endpoints', url, 'members', 'list'])).output).toContain(advertised);
  expect((await runCtl(['--endpoints', url, 'status'])).output).toContain(url);
  expect(dials).toBe(0);
});
