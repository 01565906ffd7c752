/** A revocation closes the open connections of a certificate on the client port, whatever their protocol. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { startServer } from '../../../server/server.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';

const authority = new Authority();
const member = authority.issue('member');
const VERSION = 'GET /version HTTP/1.1\r\nhost: localhost\r\n\r\n';
const WEBSOCKET = [
  'GET /v3/watch HTTP/1.1',
  'host: localhost',
  'connection: upgrade',
  'upgrade: websocket',
  'sec-websocket-version: 13',
  'sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
].join('\r\n');

async function serve(flags: object = {}): Promise<number> {
  const server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'listen-client-urls': 'https://127.0.0.1:0',
      'listen-peer-urls': 'http://127.0.0.1:0',
      'cert-file': member.certFile,
      'key-file': member.keyFile,
      'trusted-ca-file': authority.certFile,
      'client-crl-file': authority.crlFile,
      ...flags,
    }),
  );
  onTestFinished(() => server.stop());
  return Number(new URL(server.clientUrls.join()).port);
}

function dial(port: number, { cert, key }: Issued, options: ConnectionOptions = {}): TLSSocket {
  const socket = connect({ host: '127.0.0.1', port, ca: authority.cert, cert, key, ...options });
  onTestFinished(() => void socket.destroy());
  return socket.on('error', () => undefined);
}

/** Resolves with the start of the response, or with an empty string if the connection is closed. */
function send(socket: TLSSocket, request: string): Promise<string> {
  return new Promise((resolve) => {
    if (socket.destroyed) return resolve('');
    socket.once('data', (response) => resolve(String(response))).once('close', () => resolve(''));
    socket.write(request);
  });
}

/** Opens a gRPC connection, an HTTP/1.1 connection and a WebSocket, and completes a request on each. */
async function openAll(port: number, issued: Issued): Promise<readonly TLSSocket[]> {
  const grpc = dial(port, issued, { ALPNProtocols: ['h2'] });
  const session = connectHttp2('https://localhost', { createConnection: () => grpc }).on('error', () => undefined);
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
  const rangeOfK = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x6b]);
  const [trailers] = await once(session.request(headers).end(rangeOfK).resume(), 'trailers');
  expect(trailers).toMatchObject({ 'grpc-status': '0' });
  const [http, webSocket] = [dial(port, issued), dial(port, issued)];
  expect(await send(http, VERSION)).toContain('HTTP/1.1 200');
  expect(await send(webSocket, WEBSOCKET)).toContain('HTTP/1.1 101');
  return [grpc, http, webSocket];
}

it.each(['builtin', 'grpc-js'])('a revocation closes only the connections of that certificate (%s)', async (kind) => {
  const port = await serve({ 'grpc-server': kind });
  const [thief, honest] = [authority.issue('thief'), authority.issue('honest')];
  const [closed, kept] = [await openAll(port, thief), await openAll(port, honest)];
  authority.revoke(thief);
  await expect.poll(() => closed.map(({ destroyed }) => destroyed)).toEqual([true, true, true]);
  expect(await send(dial(port, thief), VERSION)).toContain('the client certificate was revoked');
  expect(kept.map(({ destroyed }) => destroyed)).toEqual([false, false, false]);
});

it('the revocation of an intermediate CA that only the client presents closes its connections', {
  tags: 'expensive',
}, async () => {
  const intermediate = new Authority('intermediate', 365, authority);
  const leaf = intermediate.issue('leaf');
  const chain = { ...leaf, cert: leaf.cert + intermediate.cert };
  const port = await serve();
  const sockets = await openAll(port, chain);
  const earlier = dial(port, chain);
  expect(await send(earlier, VERSION)).toContain('HTTP/1.1 200');
  authority.revoke(intermediate);
  await expect.poll(() => send(dial(port, chain), VERSION)).toContain('the client certificate was revoked');
  expect(await send(earlier, VERSION)).toBe('');
  await expect.poll(() => sockets.map(({ destroyed }) => destroyed)).toEqual([true, true, true]);
});

it('an HTTP/1.1 client cannot renegotiate, which could replace its checked certificate', async () => {
  const socket = dial(await serve(), member, { maxVersion: 'TLSv1.2' });
  expect(await send(socket, VERSION)).toContain('HTTP/1.1 200');
  const outcome = new Promise((resolve) => {
    socket.on('close', () => resolve('closed'));
    socket.renegotiate({}, () => resolve('renegotiated'));
  });
  expect(await outcome).toBe('closed');
});
