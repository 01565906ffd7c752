/** Many TLS clients that connect at once. The clients send a recorded ClientHello, and most never finish the handshake. */
import { once } from 'node:events';
import { connect, Server, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { connect as connectTls, Server as TlsServer } from 'node:tls';
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { createConfig } from '../../../../server/config/config.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { ownerLabel } from '../../../../server/lib/owners.ts';
import { arrivalMs, PENDING_MAX } from '../../../../server/rpc/listener/accept.ts';
import { Listeners } from '../../../../server/rpc/listener/listeners.ts';
import { Certificates } from '../../../../server/tls/certificates.ts';
import { Authority, type Issued } from '../../../harness/certificates.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

const HOST = '127.0.0.1';
let authority: Authority;
let issued: Issued;
let hello: Buffer;

beforeAll(async () => {
  authority = new Authority();
  issued = authority.issue('server');
  hello = await new Promise((write) => connectTls({ socket: new Duplex({ read: () => undefined, write }) }));
});

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await nextIteration();
}

/** Opens a TLS port on a clock that stands still. */
async function openPort() {
  const deps = { clock: new VirtualClock(), logger: silentLogger, heap: new HeapAccount() };
  const files = { 'cert-file': issued.certFile, 'key-file': issued.keyFile };
  const { clientTls: settings } = createConfig({ 'listen-client-urls': `https://${HOST}:0`, ...files });
  const certificates = new Certificates({ ...deps, settings });
  const listeners = new Listeners({ ...deps, certificates, onConnection: (socket) => socket.end('served') });
  const port = (await listeners.listen([endpointUrl(HOST, 0, 'https')]))[0]?.port ?? 0;
  const { mock } = vi.spyOn(TlsServer.prototype, 'emit');
  onTestFinished(() => {
    listeners.stopListening();
    listeners.destroyConnections();
    vi.restoreAllMocks();
  });
  const open = (): number => deps.heap.owners.connections.of(ownerLabel('', '', HOST)).count;
  return {
    ...deps,
    listeners,
    open,
    /** Returns the number of handshakes that all ports have started. */
    started: (): number => mock.calls.filter(([event]) => (event as string) === 'connection').length,
    /** Opens TCP connections, and waits until the port has accepted them. */
    dial: async (count: number): Promise<Socket[]> => {
      const expected = open() + count;
      const sockets = Array.from({ length: count }, () => connect(port, HOST).on('error', () => undefined));
      await until(() => open() === expected && sockets.every(({ connecting }) => !connecting));
      return sockets.map((socket) => socket.resume());
    },
    request: async (): Promise<string> => {
      const socket = connectTls({ port, host: HOST, ca: authority.cert });
      socket.write('PRI * HTTP/2.0');
      return String(await once(socket, 'data'));
    },
  };
}

it('a port starts one handshake per event loop iteration, without waiting for clients to finish theirs', async () => {
  const { dial, started } = await openPort();
  for (const socket of await dial(50)) socket.write(hello);
  for (let before = 0; before < 50; before = started()) {
    await nextIteration();
    expect(started() - before).toBeLessThanOrEqual(1);
  }
});

it.each(['destroy', 'resetAndDestroy'] as const)('a client that left with %s costs no handshake', async (leave) => {
  const { dial, open, started } = await openPort();
  for (const socket of await dial(20)) socket.write(hello, () => socket[leave]());
  await until(() => open() === 0);
  expect(started()).toBe(0);
});

it('a ClientHello that arrives in two parts is answered', async () => {
  const { dial, started } = await openPort();
  const sockets = await dial(20);
  for (const socket of sockets) socket.setNoDelay().write(hello.subarray(0, 50));
  await until(() => started() > 0);
  for (const socket of sockets) socket.write(hello.subarray(50));
  const responses = await Promise.all(sockets.map((socket) => once(socket, 'data')));
  expect(responses.map(([bytes]) => (bytes as Buffer)[0])).toEqual(sockets.map(() => hello[0]));
});

it.each(['a probe of the same port', 'a peer on its own port'])('%s does not wait for the backlog', async (who) => {
  const peerPort = await openPort();
  const clientPort = await openPort();
  for (const socket of await clientPort.dial(200)) socket.write(hello);
  expect(await (who.startsWith('a peer') ? peerPort : clientPort).request()).toBe('served');
  expect(clientPort.started()).toBeLessThan(100);
});

it('the time in the queue does not count toward the handshake timeout', async () => {
  const { clock, dial, open, started } = await openPort();
  for (const socket of await dial(100)) socket.write(hello);
  await until(() => started() > 0);
  await clock.advance(arrivalMs);
  await until(() => started() === 100 || open() === 0);
  expect(started()).toBe(100);
  await clock.advance(arrivalMs);
  await until(() => open() === 0);
});

it('a shutdown closes the connections in the queue', async () => {
  const { listeners, dial, open, started } = await openPort();
  for (const socket of await dial(20)) socket.write(hello);
  await until(() => started() > 0);
  listeners.stopListening();
  await until(() => open() === started());
  expect(started()).toBeLessThan(20);
});

it('stalled handshakes do not lock out a new client', { tags: 'expensive' }, async () => {
  const { dial, open, started, request } = await openPort();
  while (open() < PENDING_MAX) for (const socket of await dial(128)) socket.write(hello.subarray(0, 1));
  await until(() => started() === PENDING_MAX);
  expect(await request()).toBe('served');
});

it('silent connections do not displace a handshake in progress', async () => {
  const { dial, open, started, request } = await openPort();
  const [slow = expect.unreachable()] = await dial(1);
  slow.write(hello.subarray(0, 50));
  await until(() => started() === 1);
  while (open() < PENDING_MAX) await dial(Math.min(128, PENDING_MAX - open()));
  await request();
  expect(slow.readyState).toBe('open');
});

it('a port requests a listen backlog that holds a fleet', async () => {
  const listen = vi.spyOn(Server.prototype, 'listen');
  await openPort();
  expect(listen).toHaveBeenCalledWith(expect.objectContaining({ backlog: 65_535 }));
});
