import { Client, credentials, Metadata, Server, ServerCredentials } from '@grpc/grpc-js';
import { KVDefinition, type RangeResponse } from '../../../../proto/gen/etcd/kv.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { LongCalls } from '../../../../server/rpc/call/long-calls.ts';
import { bytesHeldMax, RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { MethodRegistry } from '../../../../server/rpc/call/registry.ts';
import { registerMethods } from '../../../../server/rpc/grpc-js/calls.ts';
import type { ServeUnary } from '../../../../server/rpc/call/unary-call.ts';
import { type CallContext, UnaryCalls } from '../../../../server/rpc/call/unary-calls.ts';
import { noCredentials, openCallDeps } from '../open-auth.ts';

const passBytes = (bytes: Buffer): Buffer => bytes;
const server = new Server();
const limiter = new RequestLimiter();
const methods = new MethodRegistry();
const serveRange: ServeUnary = (call) => methods.unary.get('/etcdserverpb.KV/Range')?.(call);
let handler: (context: CallContext) => Promise<RangeResponse | Buffer>;
let client: Client;

beforeAll(async () => {
  const calls = new UnaryCalls({
    methods,
    limiter,
    longCalls: new LongCalls(),
    member: { expectsLeader: true, isLearner: false },
    ...openCallDeps,
    clock: systemClock,
    logger: silentLogger,
  });
  calls.serve(KVDefinition, KVDefinition.methods.range, (_, context) => handler(context));
  registerMethods(server, methods, systemClock);
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) => {
      if (error === null) resolve(bound);
      else reject(error);
    });
  });
  client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
});
afterAll(() => {
  client.close();
  server.forceShutdown();
});

function call(request: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, bytes?: Buffer): void => {
      if (error === null) resolve(bytes ?? Buffer.alloc(0));
      else reject(error);
    };
    client.makeUnaryRequest('/etcdserverpb.KV/Range', passBytes, passBytes, request, new Metadata(), done);
  });
}

describe('memory accounting of a unary call', () => {
  it("counts the request's bytes against the memory limit until the response is sent", async () => {
    const pending = Promise.withResolvers<Buffer>();
    handler = () => pending.promise;
    const key = Buffer.concat([Buffer.from([0x0a, 0x64]), Buffer.alloc(100, 0x6b)]);
    const called = call(key);
    await expect.poll(() => limiter.bytesHeld).toBe(102);
    pending.resolve(Buffer.alloc(0));
    await called;
    expect(limiter.bytesHeld).toBe(0);
  });

  it('counts a response of 16 KiB or more against the memory limit until its stream closes', async () => {
    const held: number[] = [];
    const hold = limiter.hold.bind(limiter);
    limiter.hold = (bytes) => {
      held.push(bytes);
      hold(bytes);
    };
    for (const bytes of [16 * 1024 - 1, 16 * 1024, 1024 * 1024]) {
      handler = () => Promise.resolve(Buffer.alloc(bytes));
      await call(Buffer.from([0x0a, 0x01, 0x6b]));
    }
    expect(held).toEqual([16 * 1024, 1024 * 1024]);
    await expect.poll(() => limiter.bytesHeld).toBe(0);
  });

  it('reserves memory before building a response, or fails with RESOURCE_EXHAUSTED', async () => {
    const held: number[] = [];
    handler = (context) => {
      context.reserve(bytesHeldMax - 1_000);
      held.push(limiter.bytesHeld);
      return Promise.resolve(Buffer.alloc(100_000));
    };
    await call(Buffer.from([0x0a, 0x01, 0x6b]));
    expect(held[0]).toBeGreaterThanOrEqual(bytesHeldMax - 1_000);
    await expect.poll(() => limiter.bytesHeld).toBe(0);
    limiter.hold(1_001);
    await expect(call(Buffer.from([0x0a, 0x01, 0x6b]))).rejects.toThrow('RESOURCE_EXHAUSTED');
    limiter.release(1_001);
    expect(limiter.bytesHeld).toBe(0);
  });

  it('keeps memory reserved until the response is built, even if the client disconnects', async () => {
    const pending = Promise.withResolvers<Buffer>();
    handler = (context) => {
      context.reserve(1_000_000);
      return pending.promise;
    };
    const closed: (() => void)[] = [];
    const call = { ...abandonable, isClosed: false, onClosed: (listener: () => void) => closed.push(listener) };
    serveRange(call);
    await expect.poll(() => limiter.bytesHeld).toBeGreaterThan(1_000_000);
    call.isClosed = true;
    for (const listener of closed) listener();
    expect(limiter.bytesHeld).toBeGreaterThan(1_000_000);
    pending.resolve(Buffer.alloc(1_000_000));
    await expect.poll(() => limiter.bytesHeld).toBe(0);
  });

  it('releases all memory when the call fails', async () => {
    handler = () => Promise.reject(new Error('no'));
    await expect(call(Buffer.from([0x0a, 0x01, 0x6b]))).rejects.toThrow('quorate: internal error');
    await expect(call(Buffer.from([0x0a, 0x05]))).rejects.toThrow('unexpected EOF');
    expect(limiter.bytesHeld).toBe(0);
  });
});

const abandonable = {
  request: Buffer.from([0x0a, 0x01, 0x6b]),
  credentials: noCredentials,
  requiresLeader: false,
  deadline: undefined,
  respond: () => undefined,
  fail: () => undefined,
};

it('shutdown waits until a large unary response has been sent', async () => {
  const closed: (() => void)[] = [];
  const responded = Promise.withResolvers<Buffer>();
  handler = () => Promise.resolve(Buffer.alloc(1024 * 1024));
  serveRange({
    request: Buffer.from([0x0a, 0x01, 0x6b]),
    credentials: noCredentials,
    requiresLeader: false,
    deadline: undefined,
    isClosed: false,
    onClosed: (listener) => closed.push(listener),
    respond: responded.resolve,
    fail: () => expect.fail('it is answered'),
  });
  await responded.promise;
  let isIdle = false;
  const idle = limiter.close().then(() => (isIdle = true));
  await new Promise(setImmediate);
  expect(isIdle).toBe(false);
  for (const listener of closed) listener();
  await idle;
});
