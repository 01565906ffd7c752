/** Each phase of a connection attempt has a deadline. The socket is closed then, and the next attempt resolves the name again. */
import { promises as dns } from 'node:dns';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import net, { type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connectivityState } from '@grpc/grpc-js';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../client/lib/logger.ts';
import {
  type ChannelSettings,
  DIAL_TIMEOUT_MS,
  DIALS_MAX,
  GrpcChannel,
  QUEUE_TIMEOUT_MS,
} from '../../../client/transport/grpc-channel.ts';
import { GrpcConnection } from '../../../client/transport/grpc-connection.ts';
import { TlsMaterial } from '../../../client/transport/tls-credentials.ts';
import type { CallStatus } from '../../../client/transport/transport.ts';
import { portThatDropsPackets, portThatStaysSilent, recordSockets } from '../../harness/silent-addresses.ts';
import { VirtualClock } from '../../server/node/virtual-clock.ts';
import { temporaryFolder } from '../../server/storage/disk-kit.ts';

function setUp(port: number, settings: Partial<ChannelSettings> = {}) {
  const lookup = vi.spyOn(dns, 'lookup').mockResolvedValue([{ address: '127.0.0.1', family: 4 }] as never);
  const clock = new VirtualClock();
  const connection = new GrpcConnection({
    address: `member.test:${port}`,
    proxy: undefined,
    tls: undefined,
    options: {
      'grpc.use_local_subchannel_pool': 1,
      'grpc.service_config_disable_resolution': 1,
      'grpc.enable_http_proxy': 0,
    },
    clock,
    ...settings,
  });
  onTestFinished(() => {
    connection.close();
    lookup.mockRestore();
  });
  const call = (): Promise<CallStatus> =>
    new Promise((resolve) => void connection.unary('/any/Call', Buffer.alloc(0), { timeoutMs: 60_000 }, resolve));
  return { lookup, clock, connection, call, sockets: recordSockets(port) };
}

it('GrpcTransport times out a TCP connect, closes the socket and resolves the name again', async () => {
  const { lookup, clock, connection, call, sockets } = setUp(await portThatDropsPackets());
  const stream = new Promise((onEnd) => void connection.stream('/any/Stream', {}, { onMessage: onEnd, onEnd }));
  const first = call();
  await expect.poll(() => sockets().length).toBe(1);
  await clock.advance(DIAL_TIMEOUT_MS);
  const failure = { name: 'UNAVAILABLE', text: 'no answer within 3000 ms (TCP connection)' };
  expect(await first).toMatchObject({ ...failure, wasSent: false });
  expect(await stream).toMatchObject(failure);
  expect(sockets()[0]?.destroyed).toBe(true);
  void call();
  await expect.poll(() => sockets().length).toBe(2);
  expect(lookup).toHaveBeenCalledTimes(2);
  connection.close();
  expect([sockets()[1]?.destroyed, clock.pendingTimers]).toEqual([true, 0]);
});

it.each([
  ['HTTP/2', undefined],
  ['TLS', new TlsMaterial({}, silentLogger)],
])('GrpcTransport leaves a slow %s handshake open for 20 s, although a unary call gives up sooner', async (_, tls) => {
  const { clock, connection, call, sockets } = setUp(await portThatStaysSilent(), { tls });
  const stream = new Promise((onEnd) => void connection.stream('/any/Stream', {}, { onMessage: onEnd, onEnd }));
  expect(await call()).toEqual({ name: 'UNAVAILABLE', text: 'no answer within 3000 ms (handshake)', wasSent: false });
  await clock.advance(QUEUE_TIMEOUT_MS - 1);
  expect([connection.phase, sockets()[0]?.destroyed]).toEqual(['handshaking', false]);
  await clock.advance(1);
  expect(await stream).toMatchObject({ text: 'no answer within 20000 ms (handshake)' });
  expect([connection.phase, sockets()[0]?.destroyed]).toEqual(['closed', true]);
});

it('GrpcTransport times out a proxy that does not respond to CONNECT', async () => {
  const port = await portThatStaysSilent();
  const { clock, call, sockets } = setUp(port, { proxy: new URL(`http://127.0.0.1:${port}`) });
  const status = call();
  await expect.poll(() => sockets()[0]?.connecting).toBe(false);
  await clock.advance(DIAL_TIMEOUT_MS);
  expect([(await status).name, sockets()[0]?.destroyed]).toEqual(['UNAVAILABLE', true]);
});

it('GrpcTransport times out a DNS lookup that hangs', async () => {
  const { lookup, clock, call } = setUp(1);
  lookup.mockReturnValue(new Promise(() => undefined));
  const status = call();
  await clock.advance(QUEUE_TIMEOUT_MS);
  expect((await status).text).toBe('no answer within 20000 ms (name resolution)');
});

it('GrpcTransport replaces its AbortSignal after many reconnects, so it retains no old sockets', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  server.on('session', (session) =>
    session.on('stream', (stream) => stream.on('error', () => undefined).session?.destroy()),
  );
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const { call, sockets } = setUp(port);
  while (sockets().length <= 2 * DIALS_MAX) await call();
  const dials = vi.mocked(net.connect).mock.calls.map(([options]) => options as unknown as net.TcpNetConnectOpts);
  // Reading an aborted signal throws its reason, which identifies it just as well.
  const signalOf = (dial: net.TcpNetConnectOpts): unknown => {
    try {
      return dial.signal;
    } catch (reason) {
      return reason;
    }
  };
  expect(new Set(dials.filter((dial) => dial.port === port).map(signalOf)).size).toBeGreaterThan(1);
});

it.each([
  { kind: 'an IP address', addressOf: async () => `127.0.0.1:${await portThatStaysSilent()}` },
  { kind: 'a Unix socket', addressOf: async () => `unix://${join(temporaryFolder(), 'member.sock')}` },
])('a channel to $kind stays closed if it is closed before the address is resolved', async ({ addressOf }) => {
  const settings = { address: await addressOf(), proxy: undefined, tls: undefined, clock: new VirtualClock() };
  const channel = new GrpcChannel({ ...settings, options: { 'grpc.enable_http_proxy': 0 } }, 0);
  onTestFinished(() => channel.close());
  channel.client.getChannel().getConnectivityState(true);
  channel.close();
  await nextTurn();
  expect(channel.client.getChannel().getConnectivityState(false)).toBe(connectivityState.SHUTDOWN);
});
