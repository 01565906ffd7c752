import { once } from 'node:events';
import { connect, Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { Listeners } from '../../../../server/rpc/listener/listeners.ts';

it('accepted connections set TCP_NODELAY', async () => {
  const setNoDelay = vi.spyOn(Socket.prototype, 'setNoDelay');
  const accepted = new Promise<Socket>((resolve) => {
    const listeners = new Listeners({ clock: systemClock, logger: silentLogger, onConnection: resolve });
    void listeners.listen([endpointUrl('127.0.0.1', 0)]).then(async ([address]) => {
      const client = connect(address?.port ?? 0, '127.0.0.1');
      client.write('PRI * HTTP/2.0');
      await accepted;
      client.destroy();
      listeners.stopListening();
      await listeners.allClosed();
    });
  });
  const socket = await accepted;
  expect(setNoDelay.mock.contexts).toContain(socket);
  if (!socket.destroyed) await once(socket.resume(), 'close');
  setNoDelay.mockRestore();
});
