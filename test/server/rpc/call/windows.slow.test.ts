/** The HTTP/2 flow-control windows of the client and peer ports, as the remote side sees them. */
import { type ClientHttp2Session, connect, createServer, type Http2Session } from 'node:http2';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { GrpcTransport } from '../../../../client/transport/grpc-transport.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { GrpcPeerTransport } from '../../../../server/rpc/peer/peer-transport.ts';
import { type ServedMember, serveMember } from '../served-member.ts';

const MEBIBYTE = 1024 * 1024;
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of cleanups.splice(0)) await end();
});

/** Waits until the remote side has announced this window for the connection and for each stream. */
function expectWindows(session: Http2Session, bytes: number): Promise<void> {
  const windows = (): unknown => [session.state.remoteWindowSize, session.remoteSettings.initialWindowSize];
  return expect.poll(windows).toEqual([bytes, bytes]);
}

function dialled(port: number | undefined): ClientHttp2Session {
  const session = connect(`http://127.0.0.1:${port}`);
  cleanups.push(() => session.destroy());
  return session;
}

describe('the HTTP/2 receive window', () => {
  it('is 2 MiB on the client port', async () => {
    const member: ServedMember = await serveMember();
    await expectWindows(dialled(member.port), 2 * MEBIBYTE);
  });

  it('is 8 MiB on the peer port', async () => {
    const identity = { memberId: 1n, clusterId: 7n };
    const deps = {
      identity,
      listen: [endpointUrl('127.0.0.1', 0)],
      peers: new Map(),
      clock: systemClock,
      logger: silentLogger,
    };
    const transport = new GrpcPeerTransport(deps);
    cleanups.push(() => transport.stop());
    await transport.listen();
    await expectWindows(dialled(transport.listening[0]?.port), 8 * MEBIBYTE);
  });

  it('is 2 MiB in the SDK', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    cleanups.push(() => server.close());
    await once(server, 'listening');
    const connection = new GrpcTransport().connect(`127.0.0.1:${(server.address() as AddressInfo).port}`);
    cleanups.push(() => connection.close());
    const connected = once(server, 'session');
    connection.stream('/a/B', {}, { onMessage: () => undefined, onEnd: () => undefined });
    const [session] = (await connected) as [Http2Session];
    await expectWindows(session, 2 * MEBIBYTE);
  });
});
