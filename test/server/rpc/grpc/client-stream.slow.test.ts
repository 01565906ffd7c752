import { once } from 'node:events';
import { connect, createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, createServer as createTcpServer, type Server } from 'node:net';
import { getDefaultHighWaterMark, setDefaultHighWaterMark } from 'node:stream';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { MethodRegistry } from '../../../../server/rpc/call/registry.ts';
import { GrpcConnections } from '../../../../server/rpc/grpc/connections.ts';
import { OutgoingStream } from '../../../../server/rpc/grpc/client-stream.ts';
import { flag } from '../../../../server/rpc/http2/frames.ts';
import type { MessageStream, StreamReader } from '../../../../server/rpc/call/message-stream.ts';
import { writeFramed } from '../../../../server/rpc/framing/message-frame.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';
import { frame, headersFrame, okHeaders } from '../http2/loopback.ts';

const BYTES_MAX = 4 * 1024 * 1024;
const noop = (): void => undefined;
const silent: StreamReader = { message: noop, halfClosed: noop, drained: noop, closed: noop };

const open: (Http2Server | Server)[] = [];
const dialled: OutgoingStream[] = [];
afterEach(async () => {
  for (const stream of dialled.splice(0)) stream.close();
  for (const server of open.splice(0)) await new Promise((resolve) => server.close(resolve));
});

async function portOf(server: Http2Server | Server): Promise<number> {
  open.push(server);
  // A caller that closes with unread data resets the connection, which fails the server's open streams.
  server.on('stream', (stream: ServerHttp2Stream) => stream.on('error', noop));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

const PATH = '/test/Exchange';

/** Starts the gRPC server that peers use, and returns its port. */
function listening(reader: (stream: MessageStream) => StreamReader): Promise<number> {
  const methods = new MethodRegistry();
  methods.streams.set(PATH, reader);
  const connections = new GrpcConnections(
    {
      methods,
      clock: systemClock,
      receiveBytesMax: BYTES_MAX,
      budget: { reserve: noop, release: noop },
      windowBytes: 128 * 1024,
    },
    noop,
  );
  return portOf(createTcpServer((socket) => connections.accept(socket)));
}

/** Connects a client to a server whose handler is `reader`. */
async function connected(reader: (stream: MessageStream) => StreamReader): Promise<Caller> {
  return new Caller(await listening(reader));
}

class Caller {
  readonly messages: Buffer[] = [];
  readonly ends: string[] = [];
  drains = 0;
  onMessage = noop;
  readonly stream: OutgoingStream;

  constructor(port: number, keepaliveMs = 60_000, clock: Clock = systemClock) {
    const url = `http://127.0.0.1:${port}`;
    this.stream = new OutgoingStream(
      { url, path: PATH, receiveBytesMax: BYTES_MAX, clock, keepaliveMs },
      {
        message: (bytes) => {
          this.messages.push(bytes);
          this.onMessage();
        },
        drained: () => void (this.drains += 1),
        ended: (reason) => void this.ends.push(reason),
      },
    );
    dialled.push(this.stream);
  }
}

describe('OutgoingStream (the gRPC client between peers)', () => {
  it('carries messages of any size both ways, in order', async () => {
    const caller = await connected((stream) => ({ ...silent, message: (bytes) => void stream.write(bytes) }));
    const sent = [0, 1, 70_000, 3_000_000, 5].map((bytes, at) => Buffer.alloc(bytes, `${at}`));
    for (const message of sent) caller.stream.write(message);
    await expect.poll(() => caller.messages.length).toBe(sent.length);
    expect(caller.messages.every((bytes, at) => bytes.equals(sent[at] ?? Buffer.alloc(0)))).toBe(true);
  });

  it('interoperates with the node:http2 server of older releases', async () => {
    const server = createServer();
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc+proto' });
      stream.pipe(stream);
    });
    const caller = new Caller(await portOf(server));
    const sent = [3, 70_000, 3_000_000, 0].map((bytes, at) => Buffer.alloc(bytes, `${at}`));
    for (const message of sent) caller.stream.write(message);
    await expect.poll(() => caller.messages.length).toBe(sent.length);
    expect(Buffer.concat(caller.messages).equals(Buffer.concat(sent))).toBe(true);
  });

  it('sends queued data when SETTINGS enlarges the flow-control window', async () => {
    const server = createServer();
    server.on('session', (session) => session.setLocalWindowSize(1_000_000));
    let taken = 0;
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', noop).respond({ ':status': 200 });
      stream.once('readable', () => {
        stream.session?.settings({ initialWindowSize: 500_000 }, () => {
          stream.on('data', ({ length }: Buffer) => void (taken += length));
        });
      });
    });
    const caller = new Caller(await portOf(server));
    caller.stream.write(Buffer.alloc(400_000));
    await expect.poll(() => [taken, ...caller.ends]).toEqual([400_005]);
  });

  it('returns false from write() while the server is paused, and signals drain after it resumes', async () => {
    let paused: MessageStream | undefined;
    const caller = await connected((stream) => {
      stream.pause();
      paused = stream;
      return silent;
    });
    let written = 0;
    while (caller.stream.write(Buffer.alloc(300_000))) written += 1;
    expect(written).toBeLessThan(10);
    await expect.poll(() => paused).toBeDefined();
    expect(caller.drains).toBe(0);
    for (let more = 0; more < 10; more += 1) caller.stream.write(Buffer.alloc(100_000));
    paused?.resume();
    await expect.poll(() => caller.drains).toBeGreaterThan(0);
  });

  it("reports the server's error message", async () => {
    const caller = await connected((stream) => ({
      ...silent,
      message: () => stream.end({ code: 9, details: 'cluster id mismatch: 1, not 2' }),
    }));
    caller.stream.write(Buffer.from('hello'));
    await expect.poll(() => caller.ends).toEqual(['cluster id mismatch: 1, not 2']);
  });

  it('closes on both sides when the server ends a paused stream with unread data', async () => {
    let closed = 0;
    const caller = await connected((stream) => ({
      ...silent,
      message: () => {
        stream.pause();
        setImmediate(() => stream.end());
      },
      closed: () => void (closed += 1),
    }));
    for (let more = 0; more < 10; more += 1) caller.stream.write(Buffer.alloc(10_000));
    await expect.poll(() => caller.ends).toEqual(['closed by the peer']);
    await expect.poll(() => closed).toBe(1);
  });

  it('is closed by the server after an error status, even without a half-close', async () => {
    let closed = 0;
    const port = await listening((stream) => ({
      ...silent,
      message: () => stream.end({ code: 9, details: 'enough' }),
      closed: () => void (closed += 1),
    }));
    const session = connect(`http://127.0.0.1:${port}`);
    const headers = { 'content-type': 'application/grpc', te: 'trailers' };
    const request = session.request({ ':method': 'POST', ':path': PATH, ...headers });
    const trailers = once(request, 'trailers');
    request.resume();
    writeFramed(request, Buffer.from('hello'));
    const [status] = await trailers;
    await expect.poll(() => closed).toBe(1);
    session.destroy();
    expect(status).toMatchObject({ 'grpc-status': '9', 'grpc-message': 'enough' });
  });

  it('accepts a grpc-message with invalid percent-encoding', async () => {
    const server = createServer();
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.respond({ ':status': 200, 'grpc-status': 9, 'grpc-message': '100% wrong' }, { endStream: true });
    });
    const caller = new Caller(await portOf(server));
    await expect.poll(() => caller.ends).toEqual(['100% wrong']);
  });

  it("close() ends the stream on the server, and does not invoke the client's end callback", async () => {
    let closed = 0;
    const caller = await connected((stream) => ({
      ...silent,
      message: (bytes) => void stream.write(bytes),
      closed: () => void (closed += 1),
    }));
    caller.stream.write(Buffer.from('hello'));
    await expect.poll(() => caller.messages.length).toBe(1);
    caller.stream.close();
    await expect.poll(() => closed).toBe(1);
    expect(caller.ends).toEqual([]);
  });

  it.each([
    ['after END_STREAM', frame('headers', 1, okHeaders, flag.endHeaders | flag.endStream), 0],
    ['after a message handler has called close()', headersFrame(1, 0, okHeaders), 1],
  ])('drops a message that arrives once the stream has ended (%s)', async (_when, headers, messages) => {
    const message = Buffer.of(0, 0, 0, 0, 1, 7);
    const server = createTcpServer((socket) => {
      socket.on('error', noop).resume();
      socket.write(Buffer.concat([headers, frame('data', 1, Buffer.concat([message, message]))]));
    });
    const caller = new Caller(await portOf(server));
    caller.onMessage = () => caller.stream.close();
    await expect.poll(() => caller.messages.length + caller.ends.length).toBeGreaterThan(0);
    await new Promise(setImmediate);
    expect(caller.messages.length).toBe(messages);
  });

  it("fails if a message exceeds the server's size limit", async () => {
    const received: number[] = [];
    let closed = 0;
    const caller = await connected(() => ({
      ...silent,
      message: ({ length }) => void received.push(length),
      closed: () => void (closed += 1),
    }));
    caller.stream.write(Buffer.alloc(BYTES_MAX + 1));
    await expect.poll(() => caller.ends.join()).toContain(`larger than max (${BYTES_MAX + 1} vs ${BYTES_MAX})`);
    expect(received).toEqual([]);
    expect(closed).toBeGreaterThan(0);
  });

  it('fails on a keepalive timeout and on a refused connection', async () => {
    const unresponsive = createTcpServer((socket) => socket.on('error', noop).resume());
    const caller = new Caller(await portOf(unresponsive), 50);
    await expect.poll(() => caller.ends, { timeout: 5_000 }).toEqual(['keepalive timed out']);
    const gone = new Caller(1);
    await expect.poll(() => gone.ends.join()).toContain('ECONNREFUSED');
  });

  it('fails if the response headers span more than 16 frames', async () => {
    const part = frame('continuation', 1, Buffer.alloc(1_000));
    const endless = createTcpServer((socket) => {
      socket.on('error', noop).resume();
      socket.write(Buffer.concat([frame('headers', 1), ...Array.from({ length: 20 }, () => part)]));
    });
    const caller = new Caller(await portOf(endless));
    await expect.poll(() => caller.ends.join()).toContain('headers in more than 16 frames');
  });

  it('postpones the keepalive timeout while the server keeps accepting data', async () => {
    // Each write must fill the socket's buffer, whose default size depends on the Node.js release.
    const defaultBytes = getDefaultHighWaterMark(false);
    setDefaultHighWaterMark(false, 16_384);
    onTestFinished(() => setDefaultHighWaterMark(false, defaultBytes));
    const clock = new VirtualClock();
    let taken = 0;
    const unresponsive = createTcpServer((socket) => {
      socket.on('error', noop).on('data', ({ length }) => void (taken += length));
    });
    const port = await portOf(unresponsive);
    const connected = once(unresponsive, 'connection');
    const caller = new Caller(port, 1_000, clock);
    await connected;
    for (const times of [1, 2, 3]) {
      caller.stream.write(Buffer.alloc(20_000));
      await expect.poll(() => taken).toBeGreaterThan(20_000 * times);
      await clock.advance(1_900);
    }
    expect(caller.ends).toEqual([]);
    await clock.advance(200);
    expect(caller.ends).toEqual(['keepalive timed out']);
  });

  it('stays open while the server acknowledges PINGs', async () => {
    const server = createServer();
    server.on('stream', (stream: ServerHttp2Stream) => stream.respond({ ':status': 200 }));
    let pings = 0;
    server.on('session', (session) => session.on('ping', () => void (pings += 1)));
    const caller = new Caller(await portOf(server), 20);
    await expect.poll(() => pings).toBeGreaterThan(5);
    expect(caller.ends).toEqual([]);
  });
});
