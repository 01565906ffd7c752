import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { Channel, connectivityState } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { abortableTarget } from '../../../common/platform/abortable-target.ts';
import { Dialer } from '../../../common/platform/dialer.ts';
import { recordSockets } from '../../harness/silent-addresses.ts';

it('a gRPC channel opens no socket if the AbortSignal of its target aborts after the address is resolved', async () => {
  const server = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const sockets = recordSockets(port);
  const controller = new AbortController();
  const { target, options } = abortableTarget(`dns:127.0.0.1:${port}`, controller.signal);
  const credentials = new Dialer(async (socket) => socket, { isSecure: false, onDial: () => controller.abort() });
  const channel = new Channel(target, credentials, options);
  onTestFinished(() => channel.close());
  channel.getConnectivityState(true);
  await expect.poll(() => channel.getConnectivityState(false)).toBe(connectivityState.TRANSIENT_FAILURE);
  expect(sockets()).toEqual([]);
});
