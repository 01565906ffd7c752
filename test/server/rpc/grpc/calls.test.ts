/** Calls of every kind, as grpc-js makes them, and what clients do with them when something is wrong. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import {
  Client,
  type ClientDuplexStream,
  credentials,
  Metadata,
  type ServerDuplexStream,
  type ServerWritableStream,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.js';
import { GrpcConnections } from '../../../../server/rpc/grpc/connections.js';
import { passBytes } from '../../../../server/rpc/framing/codec.js';
import { LocalDoor } from '../../../../server/rpc/call/in-process.js';
import { Pace } from '../../../../server/rpc/call/read-throttle.js';
import { RequestGate } from '../../../../server/rpc/call/request-limiter.js';
import type { UnaryCall } from '../../../../server/rpc/call/unary-call.js';

const LARGE = Buffer.from(Array.from({ length: 900_001 }, (_, at) => at % 251));
const BYTES_MAX = 1_000_000;
const pass = (bytes: Buffer): Buffer => bytes;

let server: Server;
let sockets: Socket[];
let connections: GrpcConnections;
let client: Client;
let gate: RequestGate;
let unary: UnaryCall[];
let cancelled: number;

/** Says back what it hears, as fast as that is taken. */
function echo(call: ServerDuplexStream<Buffer, Buffer>): void {
  call.on('cancelled', () => (cancelled += 1));
  call.on('data', (bytes: Buffer) => {
    if (call.write(bytes)) return;
    call.pause();
    call.once('drain', () => call.resume());
  });
  call.on('end', () => call.end());
}

/** As many messages as it was asked for. */
async function count(call: ServerWritableStream<Buffer, Buffer>): Promise<void> {
  for (let at = 0; at < Number(call.request.toString()); at += 1) {
    const message = Buffer.alloc(1_000 + at, at % 256);
    if (!call.write(message)) await once(call, 'drain');
  }
  call.end();
}

beforeEach(async () => {
  unary = [];
  cancelled = 0;
  gate = new RequestGate();
  const door = new LocalDoor(systemClock);
  door.register('/a/Echo', echo as never, passBytes as never, passBytes, 'bidi');
  door.register(
    '/a/Count',
    ((call: never) => void count(call)) as never,
    passBytes as never,
    passBytes,
    'serverStream',
  );
  const relay = (): never => expect.fail('nothing is relayed');
  connections = new GrpcConnections({
    clock: systemClock,
    receiveBytesMax: BYTES_MAX,
    room: gate,
    windowBytes: 2 ** 21,
    pace: new Pace(systemClock, () => 0),
    door,
    relay,
  });
  connections.serve('/a/Same', (call) => call.answer(call.request));
  connections.serve('/a/Wait', (call) => unary.push(call));
  sockets = [];
  server = createServer((socket) => {
    sockets.push(socket);
    connections.take(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  client = new Client(`127.0.0.1:${port()}`, credentials.createInsecure(), {
    'grpc.max_receive_message_length': -1,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_retries': 0,
  });
});
afterEach(async () => {
  client.close();
  for (const socket of sockets) socket.destroy();
  await once(server.close(), 'close');
  expect(gate.bytesHeld).toBe(0);
});

const port = (): number => (server.address() as AddressInfo).port;

function ask(path: string, request: Buffer, deadline?: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const options = deadline === undefined ? {} : { deadline };
    client.makeUnaryRequest(path, pass, pass, request, options, (error, answer) =>
      error === null && answer !== undefined ? resolve(answer) : reject(error),
    );
  });
}

const openEcho = (): ClientDuplexStream<Buffer, Buffer> => client.makeBidiStreamRequest('/a/Echo', pass, pass);

async function messagesOf(stream: AsyncIterable<unknown>): Promise<Buffer[]> {
  const messages: Buffer[] = [];
  for await (const message of stream) messages.push(message as Buffer);
  return messages;
}

describe('a unary call', () => {
  it.each([0, 1, 5, 16_379, 16_384, 70_000, 900_001])('of %i bytes is answered with as many', async (length) => {
    const answers = await Promise.all([1, 2, 3].map((at) => ask('/a/Same', LARGE.subarray(at, at + length))));
    for (const [at, answer] of answers.entries())
      expect(answer.equals(LARGE.subarray(at + 1, at + 1 + length))).toBe(true);
  });

  it('that is too large is refused, and the next one is served', async () => {
    const refused = ask('/a/Same', Buffer.alloc(5 * BYTES_MAX));
    await expect(refused).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    expect((await ask('/a/Same', Buffer.from('a'))).toString()).toBe('a');
  });

  it('is told why it is refused, in any letters', async () => {
    const refused = ask('/a/Wait', Buffer.from('a'));
    await expect.poll(() => unary.length).toBe(1);
    const metadata = new Metadata();
    metadata.set('quorate-code', 'X');
    unary[0]?.refuse({ code: status.ABORTED, details: 'ä 100% "€"\n', metadata, isUnforeseen: false });
    await expect(refused).rejects.toMatchObject({ code: status.ABORTED, details: 'ä 100% "€"\n' });
  });

  it('whose answer is far larger than any window holds nobody up', async () => {
    const huge = Buffer.alloc(8 * 1024 * 1024, 'h');
    const large = ask('/a/Wait', Buffer.from('a'));
    await expect.poll(() => unary.length).toBe(1);
    let isThere = false;
    void large.then(() => (isThere = true));
    unary[0]?.answer(huge);
    expect((await ask('/a/Same', Buffer.from('small'))).toString()).toBe('small');
    expect(isThere).toBe(false);
    expect((await large).equals(huge)).toBe(true);
  });

  it('that its caller gives up is closed, and an answer to it is lost', async () => {
    const late = ask('/a/Wait', Buffer.from('a'), Date.now() + 100);
    await expect(late).rejects.toMatchObject({ code: status.DEADLINE_EXCEEDED });
    await expect.poll(() => unary[0]?.isClosed).toBe(true);
    unary[0]?.answer(LARGE);
    expect((await ask('/a/Same', Buffer.from('a'))).toString()).toBe('a');
  });
});

describe('a stream', () => {
  it('of many messages both ways keeps them whole and in order', async () => {
    const call = openEcho();
    const sent = Array.from({ length: 150 }, (_, at) => LARGE.subarray(at, at + at * 100));
    const heard = messagesOf(call);
    for (const message of sent) call.write(message);
    call.end();
    const messages = await heard;
    expect(messages).toHaveLength(sent.length);
    expect(messages.every((message, at) => sent[at]?.equals(message))).toBe(true);
  });

  it('of answers reaches a slow reader whole', async () => {
    const call = client.makeServerStreamRequest('/a/Count', pass, pass, Buffer.from('500'));
    let heard = 0;
    for await (const message of call) {
      expect(message).toHaveLength(1_000 + heard);
      heard += 1;
      if (heard % 100 === 0) await new Promise(setImmediate);
    }
    expect(heard).toBe(500);
  });

  it('of requests has one answer', async () => {
    const answer = new Promise((resolve, reject) => {
      const call = client.makeClientStreamRequest('/a/Echo', pass, pass, (error, value) =>
        error === null ? resolve(value) : reject(error),
      );
      call.write(Buffer.from('only'));
      call.end();
    });
    expect(await answer).toEqual(Buffer.from('only'));
  });

  it('with a message that is too large is refused, and others go on', async () => {
    const other = openEcho();
    const call = openEcho();
    call.write(Buffer.alloc(BYTES_MAX + 1));
    await expect(messagesOf(call)).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    other.end(Buffer.from('a'));
    expect(await messagesOf(other)).toHaveLength(1);
  });

  it('that its caller cancels ends here as well', async () => {
    const call = openEcho();
    call.write(LARGE);
    await once(call, 'data');
    call.cancel();
    await expect(messagesOf(call)).rejects.toMatchObject({ code: status.CANCELLED });
    await expect.poll(() => cancelled).toBe(1);
  });

  it('with a deadline ends in time', async () => {
    const call = client.makeBidiStreamRequest('/a/Echo', pass, pass, { deadline: Date.now() + 100 });
    const ended = once(call, 'error') as Promise<[ServiceError]>;
    expect((await ended)[0].code).toBe(status.DEADLINE_EXCEEDED);
    await expect.poll(() => cancelled).toBe(1);
  });

  it('of answers that was asked nothing is refused', async () => {
    const session = connect(`http://127.0.0.1:${port()}`);
    const headers = { ':method': 'POST', ':path': '/a/Count', 'content-type': 'application/grpc', te: 'trailers' };
    const stream = session.request(headers, { endStream: true });
    stream.resume();
    const [trailers] = (await once(stream, 'trailers')) as [object];
    expect(trailers).toMatchObject({ 'grpc-status': String(status.UNIMPLEMENTED) });
    session.destroy();
  });
});

describe('when the member tells its clients to ask elsewhere', () => {
  it('a call under way is answered, and the connection ends', async () => {
    const answer = ask('/a/Wait', Buffer.from('a'));
    await expect.poll(() => unary.length).toBe(1);
    connections.drain();
    unary[0]?.answer(LARGE);
    expect((await answer).equals(LARGE)).toBe(true);
    await expect.poll(() => new Promise((resolve) => server.getConnections((_, open) => resolve(open)))).toBe(0);
  });

  it('one that comes only then is told as well', async () => {
    connections.drain();
    const session = connect(`http://127.0.0.1:${port()}`);
    await once(session, 'goaway');
    session.destroy();
  });
});
