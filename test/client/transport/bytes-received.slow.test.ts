import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { GrpcTransport } from '../../../client/transport/grpc-transport.ts';

it('connection.bytesReceived includes the bytes of a partially received message', async () => {
  const server = createServer((_request, response) => {
    response.writeHead(200, { 'content-type': 'application/grpc+proto' });
    const framed = Buffer.alloc(5 + 100_000);
    framed.writeUInt32BE(200_000, 1);
    response.write(framed);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const connection = new GrpcTransport().connect(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  const messages: Uint8Array[] = [];
  connection.stream('/a/B', {}, { onMessage: (bytes) => messages.push(bytes), onEnd: () => undefined });
  await expect.poll(() => connection.bytesReceived).toBeGreaterThan(100_000);
  expect(messages).toEqual([]);
  connection.close();
  server.close();
});
