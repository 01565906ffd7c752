import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { refuseRunningPeers } from '../../../server/backup/running-peers.ts';
import { parseEndpointUrl } from '../../../server/lib/endpoint-url.ts';

async function check(onConnection: (socket: Socket) => void, holdMs: number): Promise<void> {
  const peer = createServer(onConnection).listen(0, '127.0.0.1');
  onTestFinished(() => void peer.close());
  await once(peer, 'listening');
  const url = parseEndpointUrl(`http://127.0.0.1:${(peer.address() as AddressInfo).port}`);
  await refuseRunningPeers({ initialCluster: [], laterPeerUrls: [url] }, holdMs);
}

it.each(['destroy', 'resetAndDestroy'] as const)(
  'a restore ignores a proxy that calls %s on a connection',
  async (end) => {
    await expect(check((socket) => socket[end](), 60_000)).resolves.toBeUndefined();
  },
);

it('a restore is refused if a peer keeps the connection open, and the error mentions proxies', async () => {
  await expect(check(() => undefined, 1)).rejects.toThrow(/stop all members.*proxy/);
});
