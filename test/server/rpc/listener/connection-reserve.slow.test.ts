import { connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { Listeners } from '../../../../server/rpc/listener/listeners.ts';

// Only Linux has more than one IPv4 loopback address by default.
it.runIf(process.platform === 'linux')('Listeners keep the last connections for hosts that have few', async () => {
  const listeners = new Listeners({
    clock: systemClock,
    logger: silentLogger,
    connectionsMax: 85,
    onConnection: (socket) => void socket.write('hello'),
  });
  const [endpoint] = await listeners.listen([endpointUrl('127.0.0.1', 0)]);
  onTestFinished(() => {
    listeners.stopListening();
    listeners.destroyConnections();
  });
  const isAccepted = (localAddress: string): Promise<boolean> =>
    new Promise((resolve) => {
      const socket = connect({ host: '127.0.0.1', port: endpoint?.port ?? 0, localAddress });
      for (const event of ['data', 'error', 'close']) socket.on(event, () => resolve(event === 'data'));
      socket.write('PRI ');
    });
  const countAccepted = async (host: string): Promise<number> => {
    let count = 0;
    while (await isAccepted(host)) count += 1;
    return count;
  };
  expect([await countAccepted('127.0.0.1'), await countAccepted('127.0.0.2')]).toEqual([80, 5]);
});
