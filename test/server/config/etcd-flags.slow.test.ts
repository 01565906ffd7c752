/** The effect of etcd's listener, certificate and limit flags on real members. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { networkInterfaces } from 'node:os';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createConfig, startServer } from '../../../server/index.ts';
import { Authority } from '../../harness/certificates.ts';
import { freePort } from '../../harness/ports.ts';

const ANY_PORT = 'http://127.0.0.1:0';
const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'));

async function start(options: Parameters<typeof createConfig>[0]) {
  const urls = { 'listen-client-urls': ANY_PORT, 'listen-peer-urls': ANY_PORT };
  const timing = { 'heartbeat-interval': 20, 'election-timeout': 500 };
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...urls, ...timing, ...options }));
  onTestFinished(() => server.stop());
  return server;
}

async function statusOf(url: string, body?: object): Promise<number> {
  const response = await fetch(url, body && { method: 'POST', body: JSON.stringify(body) });
  await response.text();
  return response.status;
}

function http2(url: string) {
  const session = connectHttp2(url).on('error', () => undefined);
  onTestFinished(() => session.destroy());
  return session;
}

describe.each(['builtin', 'grpc-js'])('a member with --grpc-server=%s', (kind) => {
  it.each([
    [7, 7],
    [2 ** 32 - 1, 16_384],
  ])('--max-concurrent-streams=%i limits a connection to %i streams', async (given, expected) => {
    const { clientUrls } = await start({ 'grpc-server': kind, 'max-concurrent-streams': given });
    const [settings] = await once(http2(clientUrls.join()), 'remoteSettings');
    expect(settings).toMatchObject({ maxConcurrentStreams: expected });
  });

  it('--listen-client-http-urls serves HTTP/1.1 and HTTP/2, but not gRPC', async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    const server = await start({ 'grpc-server': kind, 'listen-client-http-urls': url });
    expect(await statusOf(`${url}/v3/kv/put`, { key: 'YQ==' })).toBe(200);
    const session = http2(url);
    const [plain] = await once(session.request({ ':path': '/version' }).resume(), 'response');
    expect(plain).toMatchObject({ ':status': 200 });
    const grpc = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
    const [refused] = await once(session.request(grpc).end(Buffer.alloc(5)), 'response');
    expect(refused).toMatchObject({ 'grpc-status': '12' });
    await server.stop();
    await expect(statusOf(`${url}/version`)).rejects.toThrow('fetch failed');
  });
});

it('a listener on 0.0.0.0 also accepts IPv6, and can share its port with an explicit IPv6 listener', async () => {
  const [client, shared, metrics] = [await freePort(), await freePort(), await freePort()];
  await start({
    'listen-client-urls': [client, shared]
      .map((port) => `http://0.0.0.0:${port}`)
      .concat(hasIpv6 ? [`http://[::1]:${shared}`] : []),
    'listen-metrics-urls': `http://0.0.0.0:${metrics}`,
  });
  for (const host of hasIpv6 ? ['127.0.0.1', '[::1]'] : ['127.0.0.1']) {
    for (const port of [client, shared, metrics]) expect(await statusOf(`http://${host}:${port}/metrics`)).toBe(200);
  }
});

it('--max-learners sets the number of learners that a leader accepts', async () => {
  const { clientUrls } = await start({ 'max-learners': 2 });
  const url = clientUrls.join();
  await statusOf(`${url}/v3/kv/put`, { key: 'YQ==' });
  const add = async () => {
    const body = JSON.stringify({ peerURLs: [`http://127.0.0.1:${await freePort()}`], isLearner: true });
    return (await fetch(`${url}/v3/cluster/member/add`, { method: 'POST', body })).text();
  };
  expect(await add()).toContain('"members"');
  expect(await add()).toContain('"members"');
  expect(await add()).toContain('too many learner members');
});

it('members whose peer certificate allows only serverAuth form a cluster by dialing with --peer-client-cert-file', {
  tags: 'expensive',
}, async () => {
  const authority = new Authority();
  const serving = authority.issue('serving', { usage: 'serverAuth' });
  const dialing = authority.issue('dialing', { usage: 'clientAuth' });
  const peers = [`https://127.0.0.1:${await freePort()}`, `https://127.0.0.1:${await freePort()}`];
  const members = await Promise.all(
    peers.map((url, index) =>
      start({
        name: `m${index}`,
        'listen-peer-urls': url,
        'initial-cluster': peers.map((peer, other) => `m${other}=${peer}`),
        'peer-trusted-ca-file': authority.certFile,
        'peer-cert-file': serving.certFile,
        'peer-key-file': serving.keyFile,
        'peer-client-cert-file': dialing.certFile,
        'peer-client-key-file': dialing.keyFile,
      }),
    ),
  );
  for (const { clientUrls } of members)
    await expect.poll(() => statusOf(`${clientUrls.join()}/health`), { timeout: 20_000 }).toBe(200);
});
