import { once } from 'node:events';
import {
  type ClientHttp2Session,
  connect,
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from 'node:http2';
import { gzipSync } from 'node:zlib';
import { PutRequest, PutResponse } from '../../../../proto/gen/etcd/kv.ts';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { receiveOverheadBytes } from '../../../../server/rpc/client-services.ts';
import { TestServer } from '../test-server.ts';
import { header } from '../fake-member.ts';

const maxRequestBytes = 4_096;
const putPath = '/etcdserverpb.KV/Put';
const message = Buffer.from(PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from('k') })).finish());

let fixture: TestServer;
let session: ClientHttp2Session;
beforeAll(async () => {
  fixture = await TestServer.open({ maxRequestBytes });
  session = connect(`http://127.0.0.1:${fixture.server.addresses[0]?.port}`);
});
afterAll(async () => {
  session.destroy();
  await fixture.close();
});
beforeEach(() => {
  fixture.member.calls.length = 0;
});
afterEach(() => {
  fixture.member.hold = Promise.resolve();
  fixture.member.isReady = true;
});

interface CallResult {
  readonly headers: IncomingHttpHeaders;
  readonly trailers: IncomingHttpHeaders;
  readonly body: Buffer;
}

function open(headers: OutgoingHttpHeaders = {}, on = session): ReturnType<typeof session.request> {
  return on.request(
    { ':method': 'POST', ':path': putPath, 'content-type': 'application/grpc', te: 'trailers', ...headers },
    { endStream: false },
  );
}

async function call(body: Buffer | readonly Buffer[], headers?: OutgoingHttpHeaders): Promise<CallResult> {
  const stream = open(headers);
  const result = resultOf(stream);
  for (const part of Buffer.isBuffer(body) ? [body] : body) stream.write(part);
  stream.end();
  return result;
}

async function resultOf(stream: ReturnType<typeof session.request>): Promise<CallResult> {
  let trailers: IncomingHttpHeaders = {};
  const body: Buffer[] = [];
  stream.on('trailers', (received) => {
    trailers = received;
  });
  stream.on('data', (bytes: Buffer) => body.push(bytes));
  const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders];
  await once(stream, 'close');
  return { headers, trailers, body: Buffer.concat(body) };
}

function framed(bytes: Buffer, flag = 0, length = bytes.length): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt8(flag, 0);
  head.writeUInt32BE(length, 1);
  return Buffer.concat([head, bytes]);
}

/** Only grpc-js sends the grpc-accept-encoding header. */
function cameThroughLibrary({ headers }: CallResult): boolean {
  return headers['grpc-accept-encoding'] !== undefined;
}

describe('an uncompressed unary gRPC call', () => {
  it('returns its response and status OK without going through grpc-js', async () => {
    const result = await call(framed(message));
    expect(result.headers).toMatchObject({ ':status': 200, 'content-type': 'application/grpc+proto' });
    expect(result.trailers).toMatchObject({ 'grpc-status': '0' });
    expect(result.body.readUInt32BE(1)).toBe(result.body.length - 5);
    expect(PutResponse.decode(result.body.subarray(5)).header?.clusterId).toBe(header.clusterId);
    expect(cameThroughLibrary(result)).toBe(false);
    expect(fixture.member.calls).toHaveLength(1);
  });

  it('succeeds if its request arrives byte by byte', async () => {
    const bytes = framed(message);
    const pieces = Array.from(bytes, (_, at) => bytes.subarray(at, at + 1));
    expect((await call(pieces)).trailers).toMatchObject({ 'grpc-status': '0' });
    expect(fixture.member.calls).toHaveLength(1);
  });

  it('reports an error in a trailers-only response', async () => {
    const empty = Buffer.from(PutRequest.encode(PutRequest.fromPartial({})).finish());
    const { headers, body } = await call(framed(empty));
    expect(headers).toMatchObject({
      'grpc-status': '3',
      'grpc-message': 'etcdserver:%20key%20is%20not%20provided',
      'quorate-code': 'EMPTY_KEY',
    });
    expect(body).toHaveLength(0);
  });

  it('fails immediately with hasleader=true if there is no leader', async () => {
    fixture.member.isReady = false;
    const result = await call(framed(message), { hasleader: 'true' });
    expect(result.headers).toMatchObject({ 'grpc-status': '14', 'quorate-code': 'NO_LEADER' });
    expect(cameThroughLibrary(result)).toBe(false);
    expect(fixture.member.calls).toEqual([]);
  });

  it.each([
    ['5S', 5_000],
    ['1500m', 1_500],
    ['2000000u', 2_000],
    ['1M', 60_000],
    ['1H', 3_600_000],
    ['99999999n', 99.999999],
  ])('passes a grpc-timeout of %s to the handler as its deadline', async (timeout, ms) => {
    const before = performance.now();
    const result = await call(framed(message), { 'grpc-timeout': timeout });
    const deadline = fixture.member.calls[0]?.options?.deadline ?? Number.NaN;
    expect(deadline - before).toBeGreaterThanOrEqual(ms);
    expect(deadline - performance.now()).toBeLessThanOrEqual(ms);
    expect(cameThroughLibrary(result)).toBe(false);
  });

  it('is not executed before the client half-closes', async () => {
    const port = fixture.server.addresses[0]?.port ?? 0;
    const broken = connect(`http://127.0.0.1:${port}`);
    broken.on('error', () => undefined);
    const stream = open({}, broken);
    stream.on('error', () => undefined);
    stream.write(framed(message));
    // A round trip on the same connection: by then the message is there.
    await new Promise((resolve) => broken.ping(resolve));
    expect(fixture.member.calls).toEqual([]);
    broken.destroy();
    expect((await call(framed(message))).trailers).toMatchObject({ 'grpc-status': '0' });
    expect(fixture.member.calls).toHaveLength(1);
  });

  it('leaves the connection usable if it is canceled before its response', async () => {
    const held = Promise.withResolvers<void>();
    fixture.member.hold = held.promise;
    const stream = open();
    stream.end(framed(message));
    await expect.poll(() => fixture.member.calls.length).toBe(1);
    stream.close(constants.NGHTTP2_CANCEL);
    await new Promise((resolve) => session.ping(resolve));
    held.resolve();
    expect((await call(framed(message))).trailers).toMatchObject({ 'grpc-status': '0' });
  });
});

describe('a unary gRPC call with an invalid body', () => {
  it.each([
    ['no message', Buffer.alloc(0)],
    ['a truncated length prefix', framed(message).subarray(0, 3)],
    ['a message that ends too early', framed(message, 0, message.length + 1)],
    ['a message longer than its length prefix', framed(message, 0, message.length - 1)],
    ['two messages', Buffer.concat([framed(message), framed(message)])],
    ['a compressed message without an encoding', framed(gzipSync(message), 1)],
    ['an invalid compression flag', framed(message, 2)],
  ])('fails with INTERNAL for %s', async (_, body) => {
    expect((await call(body)).headers).toMatchObject({ 'grpc-status': '13' });
    expect(fixture.member.calls).toEqual([]);
  });

  const limit = maxRequestBytes + receiveOverheadBytes;
  it.each([
    ['the length prefix', framed(message, 0, limit + 1), limit + 1],
    ['the received data', framed(Buffer.alloc(limit + 1), 0, 10), limit + 1],
  ])('fails with RESOURCE_EXHAUSTED as soon as %s exceeds the limit', async (_, body, length) => {
    const stream = open();
    stream.on('error', () => undefined);
    const result = resultOf(stream);
    stream.write(body);
    const { headers } = await result;
    expect(headers).toMatchObject({ 'grpc-status': '8' });
    expect(decodeURI(String(headers['grpc-message']))).toMatch(/^Received message larger than max \(\d+ vs \d+\)$/);
    expect(headers['grpc-message']).toContain(`vs%20${limit}`);
    expect(Number(/\((\d+)/.exec(String(headers['grpc-message']))?.[1])).toBeGreaterThanOrEqual(length);
    expect(stream.destroyed).toBe(true);
    expect(fixture.member.calls).toEqual([]);
  });
});

describe('grpc-js, as the fallback for calls that the fast unary path does not handle', () => {
  it('serves a gzip-compressed call', async () => {
    const result = await call(framed(gzipSync(message), 1), { 'grpc-encoding': 'gzip' });
    expect(result.trailers).toMatchObject({ 'grpc-status': '0' });
    expect(cameThroughLibrary(result)).toBe(true);
    expect(fixture.member.calls).toHaveLength(1);
  });

  it('returns INTERNAL for a malformed grpc-timeout', async () => {
    const result = await call(framed(message), { 'grpc-timeout': 'soon' });
    expect(result.headers).toMatchObject({ 'grpc-status': '13' });
    expect(fixture.member.calls).toEqual([]);
  });

  it('returns 415 for a non-gRPC content type', async () => {
    expect((await call(framed(message), { 'content-type': 'text/plain' })).headers).toMatchObject({ ':status': 415 });
  });

  it('returns UNIMPLEMENTED for an unknown method', async () => {
    const result = await call(framed(message), { ':path': '/etcdserverpb.KV/Nonsense' });
    expect(result.headers).toMatchObject({ 'grpc-status': '12' });
  });
});
