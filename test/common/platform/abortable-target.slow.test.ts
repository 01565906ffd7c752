import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { Channel, connectivityState, credentials } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { abortableTarget } from '../../../common/platform/abortable-target.ts';
import { recordSockets } from '../../harness/silent-addresses.ts';

it('a gRPC channel opens no socket if the AbortSignal of its target is already aborted', async () => {
  const server = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const sockets = recordSockets(port);
  const { target, options } = abortableTarget(`127.0.0.1:${port}`, AbortSignal.abort());
  const channel = new Channel(target, credentials.createInsecure(), options);
  onTestFinished(() => channel.close());
  channel.getConnectivityState(true);
  await expect.poll(() => channel.getConnectivityState(false)).toBe(connectivityState.TRANSIENT_FAILURE);
  expect(sockets()).toEqual([]);
});
