/** A connection that the member closes for a limit is logged, once per host and limit. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { ProbeServer } from '../../../server/http/probe-server.ts';
import { logLimitCloses } from '../../../server/http/limit-closes.ts';
import { type Clock, systemClock } from '../../../server/lib/clock.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { type LogFields, silentLogger } from '../../../server/lib/logger.ts';
import { unusedGraceMs, unusedMs } from '../../../server/rpc/grpc/connections.ts';
import { CloseLog } from '../../../server/rpc/listener/close-log.ts';
import { arrivalMs } from '../../../server/rpc/listener/accept.ts';
import { type ServedMember, serveMember } from '../rpc/served-member.ts';

const warnings: [string, LogFields | undefined][] = [];
const logger = { ...silentLogger, warn: (message: string, fields?: LogFields) => warnings.push([message, fields]) };
const cleanups: (() => unknown)[] = [];

beforeEach(() => {
  warnings.length = 0;
});
afterEach(async () => {
  vi.useRealTimers();
  for (const cleanup of cleanups.splice(0)) await cleanup();
});

/** Timers of the durations in `shortenedMs` fire at once. */
async function open(...shortenedMs: readonly number[]): Promise<ServedMember> {
  const clock: Clock = {
    ...systemClock,
    setTimer: (callback, ms) => systemClock.setTimer(callback, shortenedMs.includes(ms) ? 1 : ms),
  };
  return serveMember({ logger, clock });
}

async function expectOneWarning(reason: string, message = 'connection closed'): Promise<void> {
  const caller = expect.stringMatching(/^127\.0\.0\.1:\d+$/);
  await expect.poll(() => warnings).toEqual([[message, { caller, reason }]]);
}

it('the client port logs oversized HTTP/1.1 headers, and still responds with 431', async () => {
  const member = await open();
  for (const _ of [1, 2]) expect((await member.http('/', { headers: { x: 'x'.repeat(66_000) } })).status).toBe(431);
  await expectOneWarning('the request headers exceed 65536 bytes');
});

it('the metrics port logs oversized headers, and responds with 431', async () => {
  const probes = new ProbeServer(() => 0, undefined, new CloseLog(systemClock, logger));
  cleanups.push(() => probes.close());
  await probes.listen([endpointUrl('127.0.0.1', 0)]);
  expect((await fetch(`${probes.urls[0]}/livez`, { headers: { x: 'x'.repeat(9_000) } })).status).toBe(431);
  await expectOneWarning('the request headers exceed 8192 bytes');
});

it('the client port logs an oversized WebSocket message', async () => {
  const member = await open();
  for (const _ of [1, 2]) {
    const socket = new WebSocket(`ws://127.0.0.1:${member.port}/v3/watch`);
    await once(socket, 'open');
    socket.send(Buffer.alloc(4_194_305));
    expect((await once(socket, 'close'))[0]).toBe(1_009);
  }
  await expectOneWarning('a WebSocket message exceeds 4194304 bytes');
});

it('the client port logs when a client is still sending an oversized upload 5 s after it was rejected', async () => {
  const socket = connect((await open()).port, '127.0.0.1').on('error', () => undefined);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  socket.write(`POST /v3/kv/put HTTP/1.1\r\nhost: localhost\r\ncontent-length: 5000000\r\n\r\n`);
  socket.write(Buffer.alloc(4_194_305));
  await once(socket, 'data');
  vi.advanceTimersByTime(5_000).useRealTimers();
  await expectOneWarning('the body of a refused request did not end within 5000 ms');
});

it('the client port closes and logs a connection that sends nothing', async () => {
  await once(connect((await open(arrivalMs)).port, '127.0.0.1').resume(), 'close');
  await expectOneWarning(`no handshake within ${arrivalMs} ms`, 'caller refused');
});

it('the client port closes and logs an HTTP/2 connection that sends no request', async () => {
  await once(connectHttp2((await open(unusedMs, unusedGraceMs)).url), 'close');
  await expectOneWarning(`no request within ${unusedMs} ms`);
});

// Node's HTTP server does not use the member's clock, so these cases run a server with short timeouts.
it.each([
  ['incomplete headers', 'GET / HTTP/1.1\r\n', 'the request did not arrive within 200 ms'],
  ['an idle connection', 'GET / HTTP/1.1\r\nhost: localhost\r\n\r\n', 'no request within 1 ms'],
])('the server logs a warning when a timeout closes an HTTP/1.1 connection (case: %s)', async (_, request, reason) => {
  const limits = { maxHeaderSize: 1_024, headersTimeout: request.endsWith('\r\n\r\n') ? 0 : 200, keepAliveTimeout: 1 };
  const server = createServer({ ...limits, connectionsCheckingInterval: 20 }, (__, response) => response.end());
  server.on('connection', (socket) => logLimitCloses(socket, limits, new CloseLog(systemClock, logger)));
  cleanups.push(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  socket.write(request);
  await text(socket);
  await expectOneWarning(reason);
});
