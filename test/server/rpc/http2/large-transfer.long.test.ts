/** A peer link uses one stream for as long as both members run. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { ClientConnection } from '../../../../server/rpc/http2/client-connection.ts';
import { serve } from './loopback.ts';

const CHUNK = Buffer.alloc(2 ** 24);
const TOTAL_BYTES = 2 ** 32 + CHUNK.length;
const ignore = (): void => undefined;
const SILENT = { data: ignore, ended: ignore, drained: ignore, closed: ignore, headers: ignore, pong: ignore };

it('one HTTP/2 stream carries more than 2^32 bytes', { timeout: 600_000 }, async () => {
  let received = 0;
  const data = ({ length }: Buffer): void => {
    received += length;
    if (received === TOTAL_BYTES) socket.destroy();
    else if (received % CHUNK.length === 0) client.stream.write(CHUNK);
  };
  const served = await serve(() => ({ ...SILENT, data }), { windowBytes: CHUNK.length, throttle: undefined });
  onTestFinished(() => served.close());
  const socket = connect({ port: served.port, host: '127.0.0.1', noDelay: true });
  const client = new ClientConnection(socket, SILENT);
  await once(
    socket.on('data', (chunk: Buffer) => client.read(chunk)),
    'connect',
  );
  client.begin({ ':method': 'POST', ':scheme': 'http', ':path': '/a', ':authority': 'b' });
  client.stream.write(CHUNK);
  await once(socket, 'close');
  expect(received).toBe(TOTAL_BYTES);
});
