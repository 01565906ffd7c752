/** Calls of every kind from a grpc-js client, including failures and cancellations, against both gRPC servers. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { Client, type ClientDuplexStream, credentials, status } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { createGrpcServer, type GrpcServer, type GrpcServerKind } from '../../../../server/rpc/grpc/connections.ts';
import { type MessageStream, type StreamReader, withRequest } from '../../../../server/rpc/call/message-stream.ts';
import { ResponseWriter } from '../../../../server/rpc/call/open-stream.ts';
import { MethodRegistry } from '../../../../server/rpc/call/registry.ts';
import { ReadThrottle } from '../../../../server/rpc/call/read-throttle.ts';
import { RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import type { UnaryCall } from '../../../../server/rpc/call/unary-call.ts';

const LARGE = Buffer.from(Array.from({ length: 900_001 }, (_, at) => at % 251));
const BYTES_MAX = 1_000_000;
const pass = (bytes: Buffer): Buffer => bytes;

let server: Server;
let sockets: Socket[];
let connections: GrpcServer;
let client: Client;
let limiter: RequestLimiter;
let unary: UnaryCall[];
let cancelled = 0;

/** Echoes each message, no faster than the client reads. */
function echo(stream: MessageStream): StreamReader {
  return {
    message: (bytes) => stream.write(bytes) || stream.pause(),
    halfClosed: () => stream.end(),
    drained: () => stream.resume(),
    closed: () => (cancelled += 1),
  };
}

/** Sends as many messages as the request asks for. */
const count = withRequest((stream, request) => {
  const writer = new ResponseWriter(stream);
  const send = async (): Promise<void> => {
    for (let at = 0; at < Number(request.toString()); at += 1) await writer.send(Buffer.alloc(1_000 + at, at % 256));
    stream.end();
  };
  void send();
  return writer;
});

async function start(kind: GrpcServerKind): Promise<void> {
  unary = [];
  cancelled = 0;
  limiter = new RequestLimiter();
  const methods = new MethodRegistry();
  methods.streams.set('/a/Echo', echo).set('/a/Count', count);
  methods.unary.set('/a/Same', (call) => call.respond(call.request)).set('/a/Wait', (call) => unary.push(call));
  connections = createGrpcServer(kind, {
    methods,
    clock: systemClock,
    receiveBytesMax: BYTES_MAX,
    budget: limiter,
    windowBytes: 2 ** 21,
    throttle: new ReadThrottle(systemClock, () => 0),
  });
  sockets = [];
  server = createServer((socket) => {
    sockets.push(socket);
    connections.accept(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  client = new Client(`127.0.0.1:${port()}`, credentials.createInsecure(), {
    'grpc.max_receive_message_length': -1,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_retries': 0,
  });
}

afterEach(async () => {
  client.close();
  for (const socket of sockets) socket.destroy();
  await once(server.close(), 'close');
  connections.close();
  await expect.poll(() => limiter.bytesHeld).toBe(0);
});

const SERVERS = ['builtin', 'grpc-js'] as const;
const port = (): number => (server.address() as AddressInfo).port;

function callUnary(path: string, request: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, pass, pass, request, (error, response) =>
      error === null && response !== undefined ? resolve(response) : reject(error),
    );
  });
}

const openEcho = (): ClientDuplexStream<Buffer, Buffer> => client.makeBidiStreamRequest('/a/Echo', pass, pass);

async function messagesOf(stream: AsyncIterable<unknown>): Promise<Buffer[]> {
  const messages: Buffer[] = [];
  for await (const message of stream) messages.push(message as Buffer);
  return messages;
}

describe.each(SERVERS)('a unary call on the %s gRPC server', (kind) => {
  beforeEach(() => start(kind));

  it.each([0, 1, 5, 16_379, 16_384, 70_000, 900_001])('echoes a message of %i bytes', async (length) => {
    const responses = await Promise.all([1, 2, 3].map((at) => callUnary('/a/Same', LARGE.subarray(at, at + length))));
    for (const [at, response] of responses.entries())
      expect(response.equals(LARGE.subarray(at + 1, at + 1 + length))).toBe(true);
  });

  it('fails with RESOURCE_EXHAUSTED if it is oversized, and the next call succeeds', async () => {
    const refused = callUnary('/a/Same', Buffer.alloc(5 * BYTES_MAX));
    await expect(refused).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    expect((await callUnary('/a/Same', Buffer.from('a'))).toString()).toBe('a');
  });

  it('preserves non-ASCII and special characters in its error message', async () => {
    const refused = callUnary('/a/Wait', Buffer.from('a'));
    await expect.poll(() => unary.length).toBe(1);
    unary[0]?.fail({ code: status.ABORTED, details: 'ä 100% "€"\n', quorateCode: 'FENCED' });
    await expect(refused).rejects.toMatchObject({ code: status.ABORTED, details: 'ä 100% "€"\n' });
  });

  it('with an 8 MiB response does not block a small response', async () => {
    const huge = Buffer.alloc(8 * 1024 * 1024, 'h');
    const large = callUnary('/a/Wait', Buffer.from('a'));
    await expect.poll(() => unary.length).toBe(1);
    const small = callUnary('/a/Wait', Buffer.from('b'));
    await expect.poll(() => unary.length).toBe(2);
    let hasArrived = false;
    void large.then(() => (hasArrived = true));
    unary[0]?.respond(huge);
    unary[1]?.respond(Buffer.from('small'));
    expect((await small).toString()).toBe('small');
    // With grpc-js, Node.js schedules the streams, and may finish the earlier response first.
    if (kind === 'builtin') expect(hasArrived).toBe(false);
    expect((await large).equals(huge)).toBe(true);
  });

  it('is closed when the client cancels, and a late response is discarded', async () => {
    const call = client.makeUnaryRequest('/a/Wait', pass, pass, Buffer.from('a'), () => undefined);
    await expect.poll(() => unary[0]?.isClosed).toBe(false);
    call.cancel();
    await expect.poll(() => unary[0]?.isClosed).toBe(true);
    unary[0]?.respond(LARGE);
    expect((await callUnary('/a/Same', Buffer.from('a'))).toString()).toBe('a');
  });
});

describe.each(SERVERS)('a streaming call on the %s gRPC server', (kind) => {
  beforeEach(() => start(kind));

  it('delivers messages intact and in order in both directions', async () => {
    const call = openEcho();
    const sent = Array.from({ length: 150 }, (_, at) => LARGE.subarray(at, at + at * 100));
    const received = messagesOf(call);
    for (const message of sent) call.write(message);
    call.end();
    const messages = await received;
    expect(messages).toHaveLength(sent.length);
    expect(messages.every((message, at) => sent[at]?.equals(message))).toBe(true);
  });

  it('delivers all responses to a slow client', async () => {
    const call = client.makeServerStreamRequest('/a/Count', pass, pass, Buffer.from('500'));
    let received = 0;
    for await (const message of call) {
      expect(message).toHaveLength(1_000 + received);
      received += 1;
      if (received % 100 === 0) await new Promise(setImmediate);
    }
    expect(received).toBe(500);
  });

  it('returns a single response if the call is client-streaming', async () => {
    const response = new Promise((resolve, reject) => {
      const call = client.makeClientStreamRequest('/a/Echo', pass, pass, (error, value) =>
        error === null ? resolve(value) : reject(error),
      );
      call.write(Buffer.from('only'));
      call.end();
    });
    expect(await response).toEqual(Buffer.from('only'));
  });

  it('fails with RESOURCE_EXHAUSTED for an oversized message, without affecting other streams', async () => {
    const other = openEcho();
    const call = openEcho();
    call.write(Buffer.alloc(BYTES_MAX + 1));
    await expect(messagesOf(call)).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    other.end(Buffer.from('a'));
    expect(await messagesOf(other)).toHaveLength(1);
  });

  it('closes on the server when the client cancels', async () => {
    const call = openEcho();
    call.write(LARGE);
    await once(call, 'data');
    call.cancel();
    await expect(messagesOf(call)).rejects.toMatchObject({ code: status.CANCELLED });
    await expect.poll(() => cancelled).toBe(1);
  });

  it('ends with DEADLINE_EXCEEDED when its grpc-timeout expires', async () => {
    // A grpc-js client enforces the deadline itself, possibly before it has sent the call. Here only the server does.
    const session = connect(`http://127.0.0.1:${port()}`);
    const headers = { ':method': 'POST', ':path': '/a/Echo', 'content-type': 'application/grpc', te: 'trailers' };
    const stream = session.request({ ...headers, 'grpc-timeout': '100m' }).resume();
    const [trailers] = (await once(stream, kind === 'builtin' ? 'trailers' : 'response')) as [object];
    expect(trailers).toMatchObject({ 'grpc-status': String(status.DEADLINE_EXCEEDED) });
    await expect.poll(() => cancelled).toBe(1);
    session.destroy();
  });

  it('fails with UNIMPLEMENTED if the client of a server-streaming call sends no request', async () => {
    const session = connect(`http://127.0.0.1:${port()}`);
    const headers = { ':method': 'POST', ':path': '/a/Count', 'content-type': 'application/grpc', te: 'trailers' };
    const stream = session.request(headers, { endStream: true });
    stream.resume();
    const [trailers] = (await once(stream, kind === 'builtin' ? 'trailers' : 'response')) as [object];
    expect(trailers).toMatchObject({ 'grpc-status': String(status.UNIMPLEMENTED) });
    session.destroy();
  });
});

describe.each(SERVERS)('draining the %s gRPC server', (kind) => {
  beforeEach(() => start(kind));

  it('completes an in-flight call and then closes the connection', async () => {
    const response = callUnary('/a/Wait', Buffer.from('a'));
    await expect.poll(() => unary.length).toBe(1);
    connections.drain();
    unary[0]?.respond(LARGE);
    expect((await response).equals(LARGE)).toBe(true);
    await expect.poll(() => new Promise((resolve) => server.getConnections((_, open) => resolve(open)))).toBe(0);
  });

  it('sends GOAWAY on a new connection', async () => {
    connections.drain();
    const session = connect(`http://127.0.0.1:${port()}`);
    await once(session, 'goaway');
    session.destroy();
  });
});
