import { createServer, type Http2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { GrpcTransport } from '../../../client/transport/grpc-transport.ts';
import type { Connection, StatusName, Stream } from '../../../client/transport/transport.ts';

/** More than the burst of 1,000 stream resets after which a Node.js server closes the connection. */
const CALLS = 1_200;
const BATCH = 300;
const IN_TIME = { timeout: 15_000 };

/** A server that ends each call once the client half-closes it, and counts open calls and connections. */
class CountingServer {
  readonly #http2: Http2Server = createServer();
  readonly sessions = new Set<ServerHttp2Session>();
  open = 0;
  connections = 0;
  /** If false, the server never ends a call. */
  ends = true;

  async start(): Promise<string> {
    this.#http2.on('session', (session) => {
      this.connections += 1;
      this.sessions.add(session);
      session.once('close', () => this.sessions.delete(session));
    });
    this.#http2.on('stream', (stream: ServerHttp2Stream) => this.#serve(stream));
    await new Promise<void>((resolve) => this.#http2.listen(0, '127.0.0.1', resolve));
    return `127.0.0.1:${(this.#http2.address() as AddressInfo).port}`;
  }

  stop(): void {
    for (const session of this.sessions) session.destroy();
    this.#http2.close();
  }

  #serve(stream: ServerHttp2Stream): void {
    this.open += 1;
    stream.on('error', () => undefined);
    stream.once('close', () => {
      this.open -= 1;
    });
    stream.resume();
    stream.once('end', () => {
      if (!this.ends || stream.destroyed) return;
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
      stream.end();
    });
  }
}

describe('canceled gRPC calls', () => {
  let server: CountingServer;
  let connection: Connection;

  beforeEach(async () => {
    server = new CountingServer();
    connection = new GrpcTransport().connect(await server.start());
  });
  afterEach(() => {
    connection.close();
    server.stop();
  });

  it('end without closing the connection, even if canceled right after they start', async () => {
    const standing = streamOn(connection);
    await expect.poll(() => server.open, IN_TIME).toBe(1);
    for (let count = 0; count < CALLS; count += BATCH) {
      const ends = Array.from({ length: BATCH }, (_, place) =>
        place % 2 === 0 ? leftStream(connection) : leftUnary(connection),
      );
      expect(new Set(await Promise.all(ends))).toEqual(new Set(['CANCELLED']));
      await expect.poll(() => server.open, IN_TIME).toBe(1);
    }
    expect(server.connections).toBe(1);
    expect(standing.isOver).toBe(false);
  });

  it('are reset when the connection closes, if the server does not end them', async () => {
    server.ends = false;
    const { stream } = streamOn(connection);
    const other = streamOn(connection);
    await expect.poll(() => server.open, IN_TIME).toBe(2);
    stream.cancel();
    connection.close();
    await expect.poll(() => server.open, IN_TIME).toBe(0);
    await expect.poll(() => server.sessions.size, IN_TIME).toBe(0);
    expect(other.isOver).toBe(true);
  });
});

function streamOn(connection: Connection): { readonly stream: Stream; isOver: boolean } {
  const opened = {
    isOver: false,
    stream: connection.stream(
      '/test/Stream',
      {},
      {
        onMessage: () => undefined,
        onEnd: () => {
          opened.isOver = true;
        },
      },
    ),
  };
  opened.stream.send(Buffer.from('hello'));
  return opened;
}

function leftStream(connection: Connection): Promise<StatusName> {
  return new Promise((resolve) => {
    const stream = connection.stream(
      '/test/Stream',
      {},
      {
        onMessage: () => undefined,
        onEnd: ({ name }) => resolve(name),
      },
    );
    stream.send(Buffer.from('hello'));
    stream.cancel();
  });
}

/** Starts a unary call, cancels it once it is in flight, and returns its status. */
function leftUnary(connection: Connection): Promise<StatusName> {
  return new Promise((resolve) => {
    const cancel = connection.unary('/test/Unary', Buffer.from('hello'), { timeoutMs: 60_000 }, ({ name }) =>
      resolve(name),
    );
    setImmediate(cancel);
  });
}
