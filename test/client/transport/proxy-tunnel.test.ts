import { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { openTunnel } from '../../../client/transport/proxy-tunnel.js';

it('openTunnel rejects with the error of a socket that fails before the request is sent', async () => {
  const socket = new Socket().on('error', () => undefined);
  const opening = openTunnel(socket, new URL('http://127.0.0.1'), '127.0.0.1:2379');
  socket.destroy(new Error('read ECONNRESET'));
  await expect(opening).rejects.toThrow('read ECONNRESET');
});
