/** The client port with TLS: which clients are accepted, and the reason that is logged and sent to the others. */
import { once } from 'node:events';
import { type ClientHttp2Session, connect as connectHttp2, createServer, type ServerHttp2Stream } from 'node:http2';
import { connect as connectPlain, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createConfig } from '../../../../server/config/config.ts';
import type { OptionName } from '../../../../server/config/config-options.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl, type Scheme } from '../../../../server/lib/endpoint-url.ts';
import { Listeners } from '../../../../server/rpc/listener/listeners.ts';
import type { Logger } from '../../../../server/lib/logger.ts';
import { Certificates } from '../../../../server/tls/certificates.ts';
import { Authority, type Issued } from '../../../harness/certificates.ts';
import { TestServer } from '../test-server.ts';

const RANGE = '/etcdserverpb.KV/Range';
const rangeOfK = Buffer.from([0x0a, 0x01, 0x6b]);
const pass = (bytes: Buffer): Buffer => bytes;

let authority: Authority;
let server: Issued;
const cleanups: (() => unknown)[] = [];

beforeAll(() => {
  authority = new Authority();
  server = authority.issue('server');
});
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

interface Served {
  readonly fixture: TestServer;
  readonly port: number;
  readonly logged: string[];
}

type Options = Partial<Record<OptionName, unknown>>;

function loggerTo(logged: string[]): Logger {
  const log = (text: string, facts?: object): void =>
    void logged.push(`${text}: ${Object.values(facts ?? {}).join(' ')}`);
  return { debug: () => undefined, info: log, warn: log, error: log };
}

function certificatesFor(options: Options, logger: Logger): Certificates {
  const own = { 'cert-file': server.certFile, 'key-file': server.keyFile };
  const { clientTls } = createConfig({ 'listen-client-urls': 'https://127.0.0.1:0', ...own, ...options });
  const certificates = new Certificates({ settings: clientTls, clock: systemClock, logger });
  cleanups.push(() => certificates.close());
  return certificates;
}

async function serve(options: Options = {}, scheme: Scheme = 'https'): Promise<Served> {
  const logged: string[] = [];
  const logger = loggerTo(logged);
  const certificates = certificatesFor(options, logger);
  const fixture = await TestServer.open({ listen: [endpointUrl('127.0.0.1', 0, scheme)], certificates }, logger);
  cleanups.push(() => fixture.close());
  return { fixture, port: fixture.server.addresses[0]?.port ?? 0, logged };
}

/** Makes a Range call with grpc-js. Returns 'answered', or the error message. */
function callRange(port: number, ca = authority.cert, clientCert?: Issued): Promise<string> {
  const [key, cert] =
    clientCert === undefined ? [null, null] : [Buffer.from(clientCert.key), Buffer.from(clientCert.cert)];
  const channelCredentials = credentials.createSsl(Buffer.from(ca), key, cert);
  const client = new Client(`localhost:${port}`, channelCredentials, { 'grpc.use_local_subchannel_pool': 1 });
  cleanups.push(() => client.close());
  const options = { deadline: Date.now() + 60_000 };
  return new Promise((resolve) => {
    client.makeUnaryRequest(RANGE, pass, pass, rangeOfK, options, (error: ServiceError | null) => {
      resolve(error === null ? 'answered' : error.message);
    });
  });
}

it('the client port accepts a certificate from the trusted CA, and logs nothing', async () => {
  const { fixture, port, logged } = await serve({ 'trusted-ca-file': authority.certFile });
  expect(fixture.server.addresses[0]?.url).toBe(`https://127.0.0.1:${port}`);
  expect(await callRange(port, authority.cert, authority.issue('alice'))).toBe('answered');
  expect(logged).toEqual([]);
});

describe('TLS failures on the client port', () => {
  it.each<[name: string, clientCert: () => Issued | undefined, reason: string]>([
    ['presents no certificate', () => undefined, 'the client certificate is missing'],
    ['certificate is from another CA', () => new Authority('x').issue('x'), 'is signed by an untrusted CA'],
    ['certificate has expired', () => authority.issue('old', { fromDays: -9, toDays: -1 }), 'has expired'],
    ['certificate is not yet valid', () => authority.issue('early', { fromDays: 1 }), 'is not valid yet'],
  ])(
    'a client certificate problem is explained in both the error and the log: the client %s',
    async (_, clientCert, reason) => {
      const { port, logged } = await serve({ 'trusted-ca-file': authority.certFile });
      expect(await callRange(port, authority.cert, clientCert())).toContain(reason);
      expect(logged.filter((line) => line.includes(reason))).toHaveLength(1);
      expect(logged.join()).toMatch(/caller refused: 127\.0\.0\.1:\d+ /);
    },
  );

  it('a plaintext HTTP/2 or HTTP/1.1 client is rejected, and logged with the advice to use https://', async () => {
    const { port, logged } = await serve();
    const reason = 'this port requires TLS: use https://';
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    cleanups.push(() => client.close());
    const error = await new Promise((resolve) => {
      client.makeUnaryRequest(RANGE, pass, pass, rangeOfK, resolve);
    });
    expect(error).toMatchObject({ code: 16, details: reason });
    const socket = connectPlain(port, '127.0.0.1');
    socket.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
    expect(await textFrom(socket)).toContain(`400 Bad Request\r\ncontent-type: text/plain\r\n`);
    expect(logged).toEqual([expect.stringContaining(reason)]);
  });

  it('a TLS client on a plaintext port is logged with the advice to use http://', async () => {
    const { port, logged } = await serve({}, 'http');
    expect(await callRange(port)).toMatch(/wrong version number|packet length/i);
    expect(logged).toEqual([expect.stringContaining('this port does not use TLS: use http://')]);
  });

  it('a client that distrusts the server certificate is logged', async () => {
    const { port, logged } = await serve();
    expect(await callRange(port, new Authority().cert)).toContain('unable to verify');
    await expect.poll(() => logged.join()).toContain('it may not accept the certificate of this member');
  });

  it('a client below --tls-min-version is rejected and logged', async () => {
    const { port, logged } = await serve({ 'tls-min-version': 'TLS1.3' });
    await expect(handshake(port, { maxVersion: 'TLSv1.2' })).rejects.toThrow('protocol version');
    await expect.poll(() => logged.join()).toContain('no TLS version in common');
  });
});

it('a member serves http and https client URLs at the same time', async () => {
  const logger = loggerTo([]);
  const listen = (['http', 'https'] as const).map((scheme) => endpointUrl('127.0.0.1', 0, scheme));
  const fixture = await TestServer.open({ listen, certificates: certificatesFor({}, logger) }, logger);
  cleanups.push(() => fixture.close());
  expect((await fixture.raw(RANGE, rangeOfK)).length).toBeGreaterThan(0);
  expect(await callRange(fixture.server.addresses[1]?.port ?? 0)).toBe('answered');
});

it('--cipher-suites restricts TLS 1.2 and leaves TLS 1.3 enabled, as in Go', async () => {
  const { port } = await serve({ 'cipher-suites': 'TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384' });
  const older = await handshake(port, { maxVersion: 'TLSv1.2' });
  expect(older.getCipher()).toMatchObject({ standardName: 'TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384' });
  await expect(handshake(port, { maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-GCM-SHA256' })).rejects.toThrow(
    'handshake failure',
  );
  expect((await handshake(port, {})).getProtocol()).toBe('TLSv1.3');
});

it('TLS session resumption cannot bypass the client certificate check', async () => {
  const { port } = await serve({ 'trusted-ca-file': authority.certFile });
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    let session: Buffer | undefined;
    const first = await handshake(port, { maxVersion });
    // TLS 1.3 sends the session ticket after the handshake.
    first.on('session', (ticket: Buffer) => (session = ticket));
    const refused = connectHttp2('https://localhost', { createConnection: () => first });
    expect(await messageOf(refused)).toContain('the client certificate is missing');
    const again = await handshake(port, { maxVersion, session: session ?? first.getSession() });
    expect(again.isSessionReused()).toBe(false);
    const calls = connectHttp2('https://localhost', { createConnection: () => again });
    expect(await messageOf(calls)).toContain('the client certificate is missing');
  }
});

it('a revoked client certificate is rejected with the reason on new connections', async () => {
  const options = { 'trusted-ca-file': authority.certFile, 'client-crl-file': authority.crlFile };
  const { port, logged } = await serve(options);
  const [alice, bob] = [authority.issue('alice'), authority.issue('bob')];
  authority.revoke(alice);
  await expect.poll(() => logged.join()).toContain('certificate files read again');
  expect(await callRange(port, authority.cert, alice)).toContain('the client certificate was revoked');
  expect(await callRange(port, authority.cert, bob)).toBe('answered');
});

it('the client port accepts only certificates with an allowed common name or host name', async () => {
  const trusted = { 'trusted-ca-file': authority.certFile };
  const [alice, bob] = [authority.issue('alice', { san: 'DNS:*.a.test,IP:127.0.0.9' }), authority.issue('bob')];
  const allowed: readonly (readonly [options: Options, isAllowed: boolean])[] = [
    [{ 'client-cert-allowed-cn': 'carol,alice' }, true],
    [{ 'client-cert-allowed-cn': 'alic' }, false],
    [{ 'client-cert-allowed-hostname': 'x.a.test' }, true],
    [{ 'client-cert-allowed-hostname': '127.0.0.9' }, true],
    [{ 'client-cert-allowed-hostname': 'alice' }, false],
  ];
  for (const [options, isAllowed] of allowed) {
    const { port } = await serve({ ...trusted, ...options });
    if (isAllowed) expect(await callRange(port, authority.cert, alice)).toBe('answered');
    else expect(await callRange(port, authority.cert, alice)).toContain('allowed here');
    expect(await callRange(port, authority.cert, bob)).toContain('allowed here');
  }
});

it('a request handler can read the common name of the client certificate', async () => {
  const names: string[] = [];
  const http2 = createServer();
  http2.on('stream', (stream: ServerHttp2Stream) => {
    const socket = stream.session?.socket as TLSSocket;
    names.push(String(socket.getPeerCertificate().subject.CN));
    stream.respond({ ':status': 200 }, { endStream: true });
  });
  const logger = loggerTo([]);
  const certificates = certificatesFor({ 'trusted-ca-file': authority.certFile }, logger);
  const onConnection = (socket: Socket): void => void http2.emit('connection', socket);
  const listeners = new Listeners({ clock: systemClock, logger, certificates, onConnection });
  cleanups.push(() => (listeners.stopListening(), listeners.destroyConnections()));
  const [taken] = await listeners.listen([endpointUrl('localhost', 0, 'https')]);
  const { cert, key } = authority.issue('alice');
  const session = connectHttp2(taken?.url ?? '', { ca: authority.cert, cert, key });
  await messageOf(session);
  expect(names).toEqual(['alice']);
});

it('a TLS handshake that a shutdown interrupts is not logged as a client error', async () => {
  const logged: string[] = [];
  const logger = loggerTo(logged);
  const certificates = certificatesFor({}, logger);
  const listeners = new Listeners({ clock: systemClock, logger, certificates, onConnection: () => undefined });
  const [bound] = await listeners.listen([endpointUrl('127.0.0.1', 0, 'https')]);
  await handshake(bound?.port ?? 0, {});
  listeners.stopListening();
  listeners.destroyConnections();
  await listeners.allClosed();
  expect(logged).toEqual([]);
});

/** Makes one call and returns its error message, which is empty if the call succeeds. */
async function messageOf(session: ClientHttp2Session): Promise<string> {
  session.on('error', () => undefined);
  cleanups.push(() => session.destroy());
  const stream = session.request({ ':method': 'POST', ':path': RANGE, 'content-type': 'application/grpc' });
  stream.end(Buffer.from([0, 0, 0, 0, 3, ...rangeOfK]));
  const [headers] = (await once(stream, 'response')) as [Record<string, string>];
  stream.resume();
  return decodeURI(headers['grpc-message'] ?? '');
}

async function handshake(port: number, options: ConnectionOptions): Promise<TLSSocket> {
  const socket = connectTls({ port, host: 'localhost', ca: authority.cert, ALPNProtocols: ['h2'], ...options });
  cleanups.push(() => socket.destroy());
  await once(socket, 'secureConnect');
  socket.on('error', () => undefined);
  return socket;
}

async function textFrom(socket: Socket): Promise<string> {
  let text = '';
  for await (const chunk of socket) text += String(chunk);
  return text;
}
