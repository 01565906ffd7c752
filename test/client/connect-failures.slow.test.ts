/** Tests the per-endpoint error messages for the wrong kind of server, and for a client that has lost all members. */
import { once } from 'node:events';
import { createServer as createHttp1Server } from 'node:http';
import { createSecureServer, createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { Server as GrpcServer, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, type ConnectOptions, type Logger, type QuorateError } from '../../client/index.ts';
import { systemClock } from '../../client/lib/clock.ts';
import { createConfig, startServer } from '../../server/index.ts';
import { VirtualClock } from '../server/node/virtual-clock.ts';
import { CountingClock } from './counting-clock.ts';
import { ANY_PORTS } from '../harness/ports.ts';

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

async function listening(server: Server): Promise<string> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  ends.push(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function freeAddress(): Promise<string> {
  const server = createServer();
  const address = await listening(server);
  server.close();
  await once(server, 'close');
  return address;
}

async function otherGrpcService(): Promise<string> {
  const server = new GrpcServer();
  ends.push(() => server.forceShutdown());
  return new Promise((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(`127.0.0.1:${port}`) : reject(error),
    );
  });
}

const CONNECT_MS = 4_321;

/** Returns options whose connect timeout expires after this many failed attempts, regardless of real time. */
function untilFailed(attempts: number): ConnectOptions {
  let expire: (() => void) | undefined;
  const count = (message: string): void => {
    if (message === 'connection lost' && (attempts -= 1) === 0) expire?.();
  };
  const ignore = (): void => undefined;
  const logger: Logger = { debug: count, info: ignore, warn: ignore, error: ignore };
  const clock: typeof systemClock = {
    ...systemClock,
    setTimer(callback, ms) {
      if (ms !== CONNECT_MS) return systemClock.setTimer(callback, ms);
      expire = callback;
      return { cancel: ignore };
    },
  };
  return { connectTimeout: CONNECT_MS, clock, logger };
}

async function failureOf(connecting: Promise<unknown>): Promise<QuorateError> {
  return connecting.then(
    () => expect.unreachable('it connected'),
    (error: QuorateError) => error,
  );
}

describe('the error of a failed connect', () => {
  it.each([
    ['a closed port', freeAddress, '', 'connection refused'],
    ['a web server', () => listening(createHttp1Server()), '', 'does not speak HTTP/2: another service'],
    ['an HTTP/2 web server', () => listening(createHttp2Server((_, answer) => answer.end())), '', 'not speak gRPC'],
    ['http against TLS', () => listening(createSecureServer()), 'http://', 'use https://'],
    ['https against plain text', () => listening(createHttp2Server()), 'HTTPS://', 'use http://'],
    // The label is too long for DNS, so the lookup fails without a query.
    ['an unknown host', async () => `${'x'.repeat(64)}.invalid:2379`, 'Http://', 'the host name was not found'],
  ])('names the endpoint and the reason when the cause is %s', async (_name, start, scheme, reason) => {
    const address = await start();
    const error = await failureOf(connect(`${scheme}${address}`, untilFailed(1)));
    expect(error).toMatchObject({ name: 'QuorateError', code: 'UNAVAILABLE', outcome: 'notApplied' });
    expect(error.detail).toContain(`no member answered within ${CONNECT_MS} ms: ${address}: `);
    expect(error.detail).toContain(reason);
  });

  it('reports an unreachable proxy', async () => {
    const proxy = `http://${await freeAddress()}`;
    const error = await failureOf(connect('a:1', { ...untilFailed(1), proxy }));
    expect(error.detail).toContain('a:1: the proxy did not connect to it');
  });

  it('reports a gRPC server that is neither Quorate nor etcd', async () => {
    const address = await otherGrpcService();
    const clock = new CountingClock();
    const error = await failureOf(connect(address, { clock, connectTimeout: 3_600_000 }));
    expect(error.message).toBe(`UNAVAILABLE: ${address}: another service listens there, neither Quorate nor etcd`);
    expect(clock.pending.size).toBe(0);
  });

  it('reports the peer port of a member', async () => {
    const address = await freeAddress();
    const url = `http://${address}`;
    const flags = { ...ANY_PORTS, 'data-dir': ':memory:', 'listen-peer-urls': url, 'initial-advertise-peer-urls': url };
    const server = await startServer(createConfig(flags));
    const error = await failureOf(connect(address, { connectTimeout: 60_000 }));
    await server.stop();
    expect(error.message).toContain(`UNAVAILABLE: ${address}: this is the peer port of a Quorate member`);
  });

  it('lists a separate reason for each endpoint', async () => {
    const silent = createServer();
    const addresses = [await listening(silent), await freeAddress()];
    const random = { below: () => 1 };
    const options = untilFailed(1);
    const error = await failureOf(connect(addresses, { ...options, random }));
    expect(error.detail).toMatch(/: no answer; .*: connection refused/);
  });

  it('reports "connection refused" for a closed port, even if connect begins with a login', async () => {
    const address = await freeAddress();
    const auth = { user: 'u', password: 'p' };
    // The timeout is only checked between attempts.
    const setTimer: typeof systemClock.setTimer = (callback, ms) =>
      ms === 0 ? systemClock.setTimer(callback, ms) : { cancel: () => undefined };
    const clock = { ...systemClock, setTimer };
    const error = await failureOf(connect(address, { auth, connectTimeout: 20, clock, random: { below: () => 0 } }));
    expect(error).toMatchObject({
      code: 'UNAVAILABLE',
      detail: expect.stringMatching(`^no member answered within 20 ms: ${address}: connection refused`),
    });
  });

  it('arrives within connectTimeout if the server does not respond to the login', async () => {
    const address = await listening(createServer());
    const clock = new VirtualClock();
    const connecting = failureOf(
      connect(address, { auth: { user: 'u', password: 'p' }, connectTimeout: 1_000, clock }),
    );
    await clock.advance(1_000);
    expect(await connecting).toMatchObject({
      code: 'UNAVAILABLE',
      detail: `no member answered within 1000 ms: ${address}: no answer`,
    });
  });
});

it('an aborted connect leaves no timer that would keep the process running', async () => {
  const silent = await listening(createServer());
  const clock = new CountingClock();
  const controller = new AbortController();
  const connecting = connect(silent, { clock, connectTimeout: 3_600_000, signal: controller.signal });
  controller.abort();
  expect(await failureOf(connecting)).toMatchObject({ code: 'CANCELED' });
  await expect.poll(() => clock.pending.size).toBe(0);
});

describe('connect argument validation', () => {
  it.each([
    [undefined, {}, 'set QUORATE_ENDPOINTS'],
    [null, {}, 'null is not an endpoint'],
    [[], {}, 'no endpoint given'],
    ['a:1', null, 'the options of connect must be an object'],
    ['a:1', { tls: { ca: '/etc/ca.pem' } }, 'tls.ca must hold PEM text: the name of a file is tls.caFile'],
    ['a:1', { tls: { key: '-----BEGIN', keyFile: '/k' } }, 'tls.key and tls.keyFile exclude each other'],
    ['a:1', { namespace: 5 }, 'namespace must be a string'],
    ['a:1', { logger: null }, 'logger has no method debug'],
    ['a:1', { logger: { warn: () => undefined } }, 'logger has no method debug'],
    ['a:1', { name: 5 }, 'name must be text'],
  ])('rejects invalid endpoints or options with INVALID_ARGUMENT: connect(%j, %j)', async (target, options, detail) => {
    const error = await failureOf(connect(target as string, options as ConnectOptions));
    expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(detail) });
  });
});

it('a call that times out with no reachable member names the endpoint and the connection error', async () => {
  const server = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }));
  const [url = ''] = server.clientUrls;
  const client = await connect(url);
  ends.push(() => void client.close());
  await server.stop();
  for await (const status of client.status()) {
    if (status.kind === 'reconnecting' && status.reason.startsWith('connection refused')) break;
  }
  const error = await failureOf(client.kv.get('k', { timeout: 1 }));
  const detail = `no member could be reached: ${url.slice('http://'.length)}: connection refused`;
  expect(error).toMatchObject({ code: 'DEADLINE_EXCEEDED', detail: expect.stringContaining(detail) });
});
