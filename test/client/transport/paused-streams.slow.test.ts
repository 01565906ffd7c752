import { once } from 'node:events';
import { createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { GrpcTransport } from '../../../client/transport/grpc-transport.ts';
import type { Connection, StatusName } from '../../../client/transport/transport.ts';

const MESSAGES = [1, 2, 3, 4, 5];
/** Shorter than the grace period after which any abandoned call is reset. */
const PROMPTLY = { timeout: 4_000 };

describe('a server-streaming call that the client has paused', () => {
  let server: Http2Server;
  let connection: Connection;

  beforeEach(async () => {
    server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    connection = new GrpcTransport().connect(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  });
  afterEach(() => {
    connection.close();
    server.close();
  });

  /** Starts a call that pauses at its first message. The server sends MESSAGES, and then `code` if there is one. */
  async function pausedCall(code?: number) {
    const events: (number | undefined | StatusName)[] = [];
    const stream = connection.stream(
      '/test/Stream',
      {},
      {
        onMessage(bytes) {
          events.push(bytes[0]);
          stream.pause();
        },
        onEnd: ({ name }) => void events.push(name),
      },
    );
    stream.send(Buffer.from('hello'));
    stream.finish?.();
    const served = await new Promise<ServerHttp2Stream>((resolve) => server.once('stream', resolve));
    served.on('error', () => undefined).resume();
    served.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    served.once('wantTrailers', () => served.sendTrailers({ 'grpc-status': code }));
    for (const byte of MESSAGES) served.write(Buffer.of(0, 0, 0, 0, 1, byte));
    if (code !== undefined) served.end();
    await expect.poll(() => events.length, PROMPTLY).toBeGreaterThan(0);
    return { stream, served, events };
  }

  it('delivers all messages before the status OK', async () => {
    const { events } = await pausedCall(0);
    await expect.poll(() => events.at(-1), PROMPTLY).toBe('OK');
    expect(events).toEqual([...MESSAGES, 'OK']);
  });

  it('reports a failure without being resumed', async () => {
    const { events } = await pausedCall(14);
    await expect.poll(() => events.at(-1), PROMPTLY).toBe('UNAVAILABLE');
  });

  it('ends when the connection is closed', async () => {
    const { events } = await pausedCall();
    connection.close();
    await expect.poll(() => events, PROMPTLY).toEqual([1, expect.stringMatching(/CANCELLED|UNAVAILABLE/)]);
  });

  it('is reset at once when it is canceled', async () => {
    const { stream, served, events } = await pausedCall();
    stream.cancel();
    await expect.poll(() => served.closed, PROMPTLY).toBe(true);
    expect(events.at(-1)).toBe('CANCELLED');
  });
});
