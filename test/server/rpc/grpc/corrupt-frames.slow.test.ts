/**
 * Replays recorded calls with random corruption. The server must not throw, leak memory or stop serving other clients.
 */
import { once } from 'node:events';
import { connect, createServer, type Http2Server } from 'node:http2';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { GrpcConnections } from '../../../../server/rpc/grpc/connections.ts';
import { FRAME_HEAD_BYTES } from '../../../../server/rpc/http2/frames.ts';
import { duplexPair } from '../../../../server/rpc/grpc-js/duplex-pair.ts';
import { MethodRegistry } from '../../../../server/rpc/call/registry.ts';
import { writeFramed } from '../../../../server/rpc/framing/message-frame.ts';
import { ReadThrottle } from '../../../../server/rpc/call/read-throttle.ts';
import { RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { PREFACE } from '../http2/loopback.ts';
import { runs } from '../../../harness/seed.ts';

const SEEDS = runs({ always: 100, nightly: 300 });
const HEADERS = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };

const limiter = new RequestLimiter();
const methods = new MethodRegistry();
const plain: Http2Server = createServer((_, response) => response.end('plain'));
const connections = new GrpcConnections(
  {
    clock: systemClock,
    receiveBytesMax: 100_000,
    windowBytes: 2 ** 21,
    throttle: new ReadThrottle(systemClock, () => 0),
    budget: limiter,
    methods,
  },
  (connection) => plain.emit('connection', connection),
);
/** The recorded frames of a valid client. */
let frames: readonly Buffer[];

function openConnection(): Duplex {
  const [near, far] = duplexPair();
  near.on('error', () => undefined);
  far.on('error', () => undefined);
  connections.accept(far as Socket);
  return near;
}

/** Makes calls of each kind on one connection, and returns the bytes that the client sent. */
async function callAll(): Promise<Buffer> {
  const sent: Buffer[] = [];
  const near = openConnection();
  const write = near.write.bind(near) as (bytes: Buffer, ...rest: unknown[]) => boolean;
  near.write = (bytes: Buffer, ...rest: unknown[]): boolean => {
    sent.push(Buffer.from(bytes));
    return write(bytes, ...rest);
  };
  const session = connect('http://localhost', { createConnection: () => near });
  const responses = ['/a/Same', '/a/Echo', '/a/Same', '/plain', '/a/Echo'].map(async (path, at) => {
    const stream = session.request({ ...HEADERS, ':path': path, [`x-${at}`]: `value ${at}` });
    for (const length of path === '/a/Echo' ? [0, 10, 20_000] : [at * 9_000]) writeFramed(stream, Buffer.alloc(length));
    stream.end();
    let bytes = 0;
    stream.on('data', (chunk: Buffer) => (bytes += chunk.length));
    await once(stream, 'end');
    return bytes;
  });
  expect(await Promise.all(responses)).toEqual([5, 20_025, 18_005, 5, 20_025]);
  session.destroy();
  return Buffer.concat(sent);
}

function framesIn(bytes: Buffer): Buffer[] {
  const found: Buffer[] = [];
  for (let at = PREFACE.length; at < bytes.length; at += found.at(-1)?.length ?? 0)
    found.push(bytes.subarray(at, at + FRAME_HEAD_BYTES + bytes.readUIntBE(at, 3)));
  return found;
}

function corrupted(random: Random): Buffer {
  const all = frames.map((frame) => Buffer.from(frame));
  for (let count = 1 + random.below(6); count > 0; count -= 1) {
    const at = random.below(all.length);
    const frame = all[at] ?? PREFACE;
    const mutation = random.below(6);
    // Corrupt mostly the frame header and the start of the payload.
    if (mutation < 2) frame[random.below(Math.min(frame.length, mutation === 0 ? 9 : 60))] = random.below(256);
    else if (mutation === 2) all.splice(at, 1);
    else if (mutation === 3) all.splice(random.below(all.length), 0, frame);
    else if (mutation === 4) all[at] = frame.subarray(0, random.below(frame.length));
    else all.push(...all.splice(at, 1 + random.below(3)));
    if (all.length === 0) all.push(PREFACE);
  }
  return Buffer.concat([PREFACE, ...all]);
}

const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

beforeAll(async () => {
  methods.unary.set('/a/Same', (call) => call.respond(call.request));
  methods.streams.set('/a/Echo', (stream) => ({
    message: (bytes) => stream.write(bytes) || stream.pause(),
    halfClosed: () => stream.end(),
    drained: () => stream.resume(),
    closed: () => undefined,
  }));
  frames = framesIn(await callAll());
});
afterAll(() => plain.close());

it(`the gRPC server leaks no memory and keeps serving after ${SEEDS} connections with corrupt frames`, {
  tags: 'expensive',
}, async () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const random = seededRandom(seed);
    const near = openConnection();
    let received = 0;
    near.on('data', (bytes: Buffer) => (received += bytes.length));
    const bytes = corrupted(random);
    for (let at = 0; at < bytes.length && near.writable;) {
      const length = 1 + random.below(random.below(4) === 0 ? 20 : 30_000);
      near.write(bytes.subarray(at, at + length));
      at += length;
      if (random.below(3) === 0) await turn();
    }
    for (let turns = 0; turns < 5; turns += 1) await turn();
    expect(received, `seed ${seed}`).toBeLessThan(1_000_000);
    near.destroy();
    for (let turns = 0; turns < 3; turns += 1) await turn();
    expect(limiter.bytesHeld, `seed ${seed}`).toBe(0);
  }
  await callAll();
});
