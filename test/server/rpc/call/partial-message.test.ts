/** Requests that never become whole take room like others, and are refused when there is none. */
import { once } from 'node:events';
import { type ClientHttp2Stream, connect } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.js';
import { CallStats } from '../../../../server/stats/call-stats.js';
import { GrpcConnections } from '../../../../server/rpc/grpc/connections.js';
import { LocalDoor } from '../../../../server/rpc/call/in-process.js';
import { passBytes } from '../../../../server/rpc/framing/codec.js';
import { bytesHeldMax, RequestGate } from '../../../../server/rpc/call/request-limiter.js';

const room = new RequestGate();
const nothing = (): void => undefined;
const door = new LocalDoor(systemClock);
const receiveBytesMax = 4 * 1024 * 1024;
const connections = new GrpcConnections({
  clock: systemClock,
  receiveBytesMax,
  room,
  windowBytes: 2 ** 21,
  door,
  relay: nothing,
});
const server = createServer((socket) => connections.take(socket));

beforeAll(async () => {
  const reader = { message: nothing, halfClosed: nothing, drained: nothing, closed: nothing };
  connections.serve('/a/Call', nothing);
  connections.serveStream('/a/Session', () => reader, new CallStats().method('/a/Session', 'bidi_stream'));
  door.register('/a/Stream', nothing, passBytes, passBytes, 'bidi');
  await once(server.listen(0, '127.0.0.1'), 'listening');
});
afterAll(() => void server.close());

it.each(['Call', 'Session', 'Stream'])('the part of a message on a %s', async (name) => {
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const begin = (): ClientHttp2Stream => {
    const headers = { ':method': 'POST', ':path': `/a/${name}`, 'content-type': 'application/grpc' };
    const stream = session.request(headers, { endStream: false });
    const part = Buffer.alloc(200_000);
    part.writeUInt32BE(1_000_000, 1);
    stream.write(part);
    return stream;
  };
  const unfinished = begin();
  await expect.poll(() => room.bytesHeld).toBeGreaterThan(180_000);
  unfinished.close();
  await expect.poll(() => room.bytesHeld).toBe(0);
  room.hold(bytesHeldMax);
  const refused = begin().resume();
  const said: unknown[] = [];
  for (const event of ['response', 'trailers']) refused.on(event, (headers) => said.push(headers['grpc-status']));
  await expect.poll(() => said).toContain('8');
  room.release(bytesHeldMax);
  session.destroy();
});
