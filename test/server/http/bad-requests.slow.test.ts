/** No upgrade, CONNECT or Expect request may end a member or leak its connection, on any kind of port. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { constants } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { encodeHeaders } from '../../../server/rpc/http2/hpack-encoder.ts';
import { startServer } from '../../../server/server.ts';
import { Authority } from '../../harness/certificates.ts';
import { expensiveIf } from '../../harness/tags.ts';
import { type Fields, GRPC, requestFrame } from '../rpc/grpc/raw-calls.ts';
import { frame, headersFrame, number32, PREFACE } from '../rpc/http2/loopback.ts';
import { serveMember } from '../rpc/served-member.ts';

interface BadRequest {
  readonly name: string;
  readonly bytes: string | Buffer;
  readonly isHttp2?: boolean;
  /** The member may wait minutes for this client, so the test closes the connection after the stall. */
  readonly mayStayOpen?: boolean;
}

interface Port {
  readonly name: string;
  readonly url: string;
  /** Default: the client uses TLS, with a valid certificate, if the URL does. */
  readonly client?: 'plaintext' | 'no certificate';
}

/** `close` makes the member close the connection after a response, instead of after the keep-alive timeout. */
const UPGRADE = [
  'connection: upgrade, close',
  'upgrade: websocket',
  'sec-websocket-version: 13',
  'sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==',
];
const FOREIGN_ORIGIN = 'origin: http://other.example';

/** Returns a request line and headers. The caller adds the empty line that ends them. */
function head(line: string, ...headers: readonly string[]): string {
  return [`${line} HTTP/1.1`, 'host: localhost', ...headers, ''].join('\r\n');
}

const bodies = {
  'no body': '\r\n',
  'a body': 'content-length: 2\r\n\r\n{}',
  'half a body': 'content-length: 4\r\n\r\n{}',
  'half a chunked body': 'transfer-encoding: chunked\r\n\r\n4\r\n{}',
};
const watch = `${head('GET /watch/k')}\r\n`;
const unknownExpectation = `${head('GET /version', 'expect: nothing')}\r\n`;
const refusedUpgrade = head('GET /v3/watch', ...UPGRADE, FOREIGN_ORIGIN);
const unknownUpgrade = head('GET /unknown', ...UPGRADE);
const heads: [name: string, head: string, mayStayOpen?: boolean][] = [
  ['an upgrade', head('GET /v3/watch', ...UPGRADE), true],
  ['an upgrade of a PUT', head('PUT /kv/k', ...UPGRADE), true],
  ['an upgrade of an unknown path', unknownUpgrade],
  ['an upgrade from a refused origin', refusedUpgrade],
  ['an upgrade without a key', head('GET /v3/watch', ...UPGRADE.slice(0, -1))],
  ['an upgrade with too many headers', unknownUpgrade + 'a: b\r\n'.repeat(1_100)],
  ['an upgrade of an unknown path behind a watch', watch + unknownUpgrade, true],
  ['a refused upgrade behind a watch', watch + refusedUpgrade, true],
  ['a refused upgrade behind a 417 response', unknownExpectation + refusedUpgrade],
  ['CONNECT', head('CONNECT localhost:1')],
  ['CONNECT behind a watch', watch + head('CONNECT localhost:1')],
  ['Expect: 100-continue', head('PUT /kv/k', 'connection: close', 'expect: 100-continue'), true],
  ['an unknown Expect', head('PUT /kv/k', 'connection: close', 'expect: nothing')],
];
const http1Requests = heads.flatMap(([name, start, mayStayOpen = false]) =>
  Object.entries(bodies).map(([body, rest]) => ({ name: `${name} with ${body}`, bytes: start + rest, mayStayOpen })),
);

const connectFrame = (fields: Fields = {}): Buffer =>
  headersFrame(1, 0, encodeHeaders({ ':method': 'CONNECT', ':authority': 'localhost:1', ...fields }));
const http2Requests = Object.entries({
  CONNECT: connectFrame(),
  'CONNECT as gRPC': connectFrame(GRPC),
  'extended CONNECT': requestFrame(1, 'CONNECT /v3/watch', { ':protocol': 'websocket' }),
  'an upgrade': requestFrame(1, 'GET /v3/watch', { connection: 'upgrade', upgrade: 'websocket' }),
  'Expect: 100-continue': requestFrame(1, 'PUT /kv/k', { expect: '100-continue' }),
  'Expect on HEAD': requestFrame(1, 'HEAD /kv/k', { expect: '100-continue' }),
  'Expect on gRPC': requestFrame(1, 'POST /etcdserverpb.KV/Put', { ...GRPC, expect: '100-continue' }),
  'an unknown Expect': requestFrame(1, 'PUT /kv/k', { expect: 'nothing' }),
}).map(([name, headers]) => ({
  name: `${name} over HTTP/2`,
  bytes: Buffer.concat([PREFACE, frame('settings', 0), headers, frame('data', 1, Buffer.alloc(2))]),
  isHttp2: true,
}));
const badRequests: readonly BadRequest[] = [...http1Requests, ...http2Requests];

/**
 * Shorter than the default of `expect.poll`, because the HTTP/2 keepalive would hide a leak: the member pings a silent
 * client after 30 s, which reveals a reset, and closes the connection 20 s later. Those times count from the request, so
 * this limit leaves 5 s for the requests to the other ports.
 */
const CLOSE_WAIT_MS = 25_000;

const authority = new Authority();
const { cert, key, certFile, keyFile } = authority.issue('member');

/** Starts a member with every kind of port. `url` is its plaintext client port. */
async function startMember(grpcServer: string): Promise<{ url: string; ports: readonly Port[] }> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bad-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const [unix, httpOnly] = [`unix://${join(folder, 'client')}`, `unix://${join(folder, 'http')}`];
  const server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'grpc-server': grpcServer,
      'listen-client-urls': `http://127.0.0.1:0,https://127.0.0.1:0,${unix}`,
      'listen-client-http-urls': httpOnly,
      'listen-metrics-urls': 'http://127.0.0.1:0,https://127.0.0.1:0',
      'listen-peer-urls': 'http://127.0.0.1:0',
      'cert-file': certFile,
      'key-file': keyFile,
      'trusted-ca-file': authority.certFile,
    }),
  );
  onTestFinished(() => server.stop());
  const find = (urls: readonly string[], scheme: string): string => urls.find((url) => url.startsWith(scheme)) ?? '';
  const [url, secureUrl] = [find(server.clientUrls, 'http:'), find(server.clientUrls, 'https:')];
  const ports: Port[] = [
    { name: 'plaintext on a TLS port', url: secureUrl, client: 'plaintext' },
    { name: 'rejected TLS client', url: secureUrl, client: 'no certificate' },
    { name: 'client port', url },
    { name: 'TLS client port', url: secureUrl },
    { name: 'Unix socket', url: unix },
    { name: 'HTTP-only socket', url: httpOnly },
    { name: 'peer port', url: find(server.peerUrls, 'http:') },
    { name: 'probe port', url: find(server.metricsUrls, 'http:') },
    { name: 'TLS probe port', url: find(server.metricsUrls, 'https:') },
  ];
  return { url, ports };
}

/** Opens a connection that the client never closes by itself. `accepted` is the member's end of it. */
async function dial({ url, client }: Port, request: BadRequest) {
  const { protocol, port, pathname } = new URL(url);
  const isUnix = protocol === 'unix:';
  const accepting = Promise.withResolvers<Socket>();
  const onAccepted = (message: unknown): void => accepting.resolve((message as { socket: Socket }).socket);
  subscribe('net.server.socket', onAccepted);
  const raw = connect({ ...(isUnix ? { path: pathname } : { host: '127.0.0.1', port: +port }), allowHalfOpen: true });
  raw.on('error', () => undefined).setNoDelay();
  onTestFinished(() => void raw.destroy());
  const [accepted] = await Promise.all([accepting.promise, once(raw, 'connect')]);
  unsubscribe('net.server.socket', onAccepted);
  let socket = raw;
  if (protocol === 'https:' && client !== 'plaintext') {
    socket = connectTls({
      socket: raw,
      host: '127.0.0.1',
      ca: authority.cert,
      // The probe port offers only HTTP/1.1.
      ALPNProtocols: request.isHttp2 === true ? ['h2', 'http/1.1'] : ['http/1.1'],
      ...(client === undefined && { cert, key }),
    }).on('error', () => undefined);
    await once(socket, 'secureConnect');
  }
  // A Unix socket has no reset.
  return { socket: socket.resume(), accepted, reset: () => (isUnix ? raw.destroy() : raw.resetAndDestroy()) };
}

describe.each(['builtin', 'grpc-js'])('a member with --grpc-server=%s', (grpcServer) => {
  /** Makes the member end an HTTP/2 connection at once. The built-in server ignores GOAWAY, so it gets a protocol error. */
  const goodbye = Buffer.concat([
    frame('reset', 1, number32(constants.NGHTTP2_CANCEL)),
    grpcServer === 'builtin' ? frame('data', 0) : frame('goAway', 0, Buffer.alloc(8)),
  ]);

  it.each(['resets', 'stalls'])(
    'keeps serving and closes the connection if a client sends a bad request and %s',
    { ...expensiveIf(grpcServer !== 'builtin'), timeout: 60_000 },
    async (ending) => {
      const { url, ports } = await startMember(grpcServer);
      const connections = new Map<string, Socket>();
      const uncaught: string[] = [];
      let current = '';
      const onUncaught = ({ message }: Error): void => void uncaught.push(`${current}: ${message}`);
      process.on('uncaughtExceptionMonitor', onUncaught);
      onTestFinished(() => void process.off('uncaughtExceptionMonitor', onUncaught));
      /** A gateway call takes at least as many event loop turns as any request under test. */
      const roundTrip = async (): Promise<void> => {
        const response = await fetch(`${url}/v3/maintenance/status`, { method: 'POST' });
        expect(response.status, await response.text()).toBe(200);
      };
      await roundTrip();

      for (const port of ports) {
        current = port.name;
        const clients = [];
        for (const request of badRequests) {
          const client = await dial(port, request);
          connections.set(`${port.name}: ${request.name}`, client.accepted);
          client.socket.write(request.bytes);
          clients.push({ ...client, request });
        }
        await roundTrip();
        for (const { socket, reset, request } of clients) {
          if (ending === 'resets') reset();
          else if (request.isHttp2 === true) socket.write(goodbye);
          else if (request.mayStayOpen === true) socket.end();
        }
        await roundTrip();
      }

      expect.soft(uncaught).toEqual([]);
      const open = (): string[] => [...connections].filter(([, socket]) => !socket.destroyed).map(([name]) => name);
      await expect.poll(open, { timeout: CLOSE_WAIT_MS }).toEqual([]);
      await roundTrip();
    },
  );
});

describe('a request with Upgrade: websocket', () => {
  it.each(['content-length: 2\r\n\r\n{}', 'transfer-encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n'])(
    'is served as a plain request if it has the body %j',
    async (body) => {
      const member = await serveMember();
      expect(await member.raw(head('PUT /kv/k', ...UPGRADE) + body.slice(0, -1), body.slice(-1))).toMatch(/^\S+ 20/);
      expect((await member.http('/kv/k')).body).toBe('{}');
      expect(await member.raw(head('GET /v3/watch', ...UPGRADE) + body)).toMatch(/^\S+ 405/);
    },
  );

  it('is served as a plain request, in order, if it is pipelined behind an unfinished request', async () => {
    const member = await serveMember();
    const responses = await member.raw(`${head('GET /kv/k')}\r\n${head('GET /v3/watch', ...UPGRADE)}\r\n`);
    expect(responses.match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 404', 'HTTP/1.1 405']);
  });

  it('opens a WebSocket after a finished request on the same connection', async () => {
    const member = await serveMember();
    const socket = connect(member.port, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    socket.write(`${head('OPTIONS /')}\r\n`);
    await once(socket, 'data');
    socket.write(`${head('GET /v3/watch', ...UPGRADE, 'content-length: 0')}\r\n`);
    expect(String(await once(socket, 'data'))).toMatch(/^HTTP\/1.1 101/);
  });
});
