/** Incomplete request messages count against the memory limit, and are rejected when it is reached. */
import { once } from 'node:events';
import { type ClientHttp2Stream, connect, constants } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { createGrpcServer } from '../../../../server/rpc/grpc/connections.ts';
import { IGNORING_READER } from '../../../../server/rpc/call/message-stream.ts';
import { MethodRegistry } from '../../../../server/rpc/call/registry.ts';
import { bytesHeldMax, RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';

const budget = new RequestLimiter();
const noop = (): void => undefined;
const methods = new MethodRegistry();
methods.unary.set('/a/Call', noop);
methods.streams.set('/a/Stream', () => IGNORING_READER);

it.each([
  ['builtin', 'Call'],
  ['builtin', 'Stream'],
  ['grpc-js', 'Call'],
  ['grpc-js', 'Stream'],
] as const)(
  'the %s gRPC server counts a partly received message against the memory limit (method %s)',
  async (kind, name) => {
    const grpc = createGrpcServer(kind, {
      methods,
      clock: systemClock,
      receiveBytesMax: 2 ** 22,
      budget,
      windowBytes: 2 ** 21,
    });
    const server = createServer((socket) => grpc.accept(socket));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => {
      server.close();
      grpc.close();
    });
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
    await expect.poll(() => budget.bytesHeld).toBeGreaterThan(180_000);
    unfinished.close();
    await expect.poll(() => budget.bytesHeld).toBe(0);
    budget.hold(bytesHeldMax);
    const refused = begin().resume();
    const statuses: unknown[] = [];
    for (const event of ['response', 'trailers']) refused.on(event, (headers) => statuses.push(headers['grpc-status']));
    refused.on('error', noop);
    if (kind === 'builtin') await expect.poll(() => statuses).toContain('8');
    else await expect.poll(() => refused.rstCode).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    budget.release(bytesHeldMax);
    session.destroy();
  },
);
