/** A request that does not end cleanly has no effect. Each path also sends the complete request, to show that the test sees effects. */
import { once } from 'node:events';
import { connect as connectHttp2, constants } from 'node:http2';
import { connect } from 'node:net';
import { PutRequest } from '../../../proto/gen/etcd/kv.ts';
import { LeaseKeepAliveRequest } from '../../../proto/gen/etcd/lease.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { flag, frameType } from '../../../server/rpc/http2/frames.ts';
import { type Fields, GRPC, grpcMessage, GZIP, requestFrame } from '../rpc/grpc/raw-calls.ts';
import { frame, NOTHING, number32, RawClient } from '../rpc/http2/loopback.ts';
import { serveMember } from '../rpc/served-member.ts';

interface Request {
  /** Method and path. LEASE stands for the lease of a held lock. */
  readonly line: string;
  readonly body: Buffer;
  readonly fields?: Fields;
  /** A stream acts on each complete message, so the unfinished request stops inside the first one. */
  readonly isStream?: boolean;
}

const put = PutRequest.encode(PutRequest.create({ key: Buffer.from('k') })).finish();
const renewal = LeaseKeepAliveRequest.encode({ ID: 7n }).finish();
const RENEWAL_JSON = '{"ID":7}';
/** Valid on every REST route, because it counts as empty. */
const body = Buffer.from('null');

const httpRequests: [string, Request][] = [
  ['REST put', { line: 'PUT /kv/k', body }],
  ['REST delete', { line: 'DELETE /kv/k', body }],
  ['lock acquisition', { line: 'POST /locks/other', body }],
  ['lock renewal', { line: 'PUT /locks/held/renew?lease=LEASE', body }],
  ['gateway call', { line: 'POST /v3/kv/put', body: Buffer.from('{"key":"aw=="}') }],
  ['gateway stream', { line: 'POST /v3/lease/keepalive', body: Buffer.from(RENEWAL_JSON), isStream: true }],
  ['lock release', { line: 'DELETE /locks/held?lease=LEASE', body }],
];
const grpcRequests = Object.entries({ direct: GRPC, gzip: GZIP }).flatMap(([name, fields]): [string, Request][] => [
  [`${name} gRPC call`, { line: 'POST /etcdserverpb.KV/Put', fields, body: grpcMessage(put, fields) }],
  [
    `${name} gRPC stream`,
    { line: 'POST /etcdserverpb.Lease/LeaseKeepAlive', fields, body: grpcMessage(renewal, fields), isStream: true },
  ],
]);

let lease = '';
/** Names of the state-changing methods that were called. */
const effects: string[] = [];

function recordCalls(target: object, ...names: readonly string[]): void {
  for (const name of names) {
    const method = Reflect.get(target, name) as (...args: unknown[]) => unknown;
    Reflect.set(target, name, (...args: unknown[]) => {
      effects.push(name);
      return method.apply(target, args);
    });
  }
}

const member = await serveMember({}, afterAll);
recordCalls(member.kv, 'put', 'deleteRange');
recordCalls(member.leases, 'grant', 'keepAlive', 'revoke');

async function holdLock(): Promise<void> {
  const { body: json } = await member.http('/locks/held?ttl=3600', { method: 'POST' });
  ({ lease } = JSON.parse(json) as { lease: string });
}

/** Makes a relayed gateway call, which takes at least as many event loop turns as any request under test. */
async function roundTrip(client = RawClient.connect(member.port), id = 1): Promise<void> {
  client.send(requestFrame(id, 'POST /v3/maintenance/status', {}, flag.endStream));
  await client.waitForFrame(({ type, stream }) => type === frameType.data && stream === id);
  if (id === 1) client.socket.destroy();
}

async function effectsOf(send: () => Promise<void>): Promise<readonly string[]> {
  effects.length = 0;
  await send();
  await roundTrip();
  await roundTrip();
  return [...effects];
}

const unfinishedBody = (request: Request): Buffer =>
  request.body.subarray(0, request.isStream === true ? -1 : undefined);
const lineOf = ({ line }: Request): string => line.replace('LEASE', lease);

describe('incomplete HTTP/2 requests', () => {
  beforeAll(holdLock);
  const resetWith = (code: number) => (client: RawClient) => client.send(frame('reset', 1, number32(code)));
  const finish = (client: RawClient): void => client.send(frame('data', 1, NOTHING, flag.endStream));
  const endings: [name: string, end: (client: RawClient) => void, fields?: Fields][] = [
    ['RST_STREAM with NO_ERROR', resetWith(constants.NGHTTP2_NO_ERROR)],
    ['RST_STREAM with CANCEL', resetWith(constants.NGHTTP2_CANCEL)],
    ['RST_STREAM with INTERNAL_ERROR', resetWith(constants.NGHTTP2_INTERNAL_ERROR)],
    ['a closed connection', (client) => client.socket.end()],
    ['a TCP reset', (client) => client.socket.resetAndDestroy()],
    ['a connection error', (client) => client.send(frame('data', 0))],
    ['END_STREAM before the content-length', finish, { 'content-length': '1000' }],
  ];

  it.each([...httpRequests, ...grpcRequests])(
    'a %s has no effect if it is reset, disconnected or truncated',
    async (_, request) => {
      const send = (bytes: Buffer, end: (client: RawClient) => void, fields?: Fields): Promise<readonly string[]> =>
        effectsOf(async () => {
          const client = RawClient.connect(member.port);
          client.send(requestFrame(1, lineOf(request), { ...request.fields, ...fields }), frame('data', 1, bytes));
          await roundTrip(client, 3);
          end(client);
          if (client.socket.writable) await roundTrip(client, 5);
          if (end === finish) await client.waitForFrame(({ stream }) => stream === 1);
          client.socket.end();
        });
      for (const [name, end, fields] of endings)
        expect(await send(unfinishedBody(request), end, fields), name).toEqual([]);
      expect(await send(request.body, finish, { 'content-length': String(request.body.length) })).not.toEqual([]);
    },
  );

  it('a PUT without Content-Length is discarded if the client resets the stream right after ending it', async () => {
    const session = connectHttp2(member.url);
    const upload = (end: 'close' | 'end'): Promise<readonly string[]> =>
      effectsOf(async () => {
        const request = session.request({ ':method': 'PUT', ':path': '/kv/k' }).resume();
        request.write(body);
        await roundTrip();
        request[end]();
        await once(request, 'close');
      });
    expect(await upload('close')).toEqual([]);
    expect(await upload('end')).toEqual(['put']);
    session.destroy();

    const client = RawClient.connect(member.port);
    const afterLateReset = await effectsOf(async () => {
      client.send(requestFrame(1, 'PUT /kv/k'), frame('data', 1, body));
      finish(client);
      const ping = await client.waitForFrame(({ type, stream }) => type === frameType.ping || stream === 1);
      client.send(frame('ping', 0, ping?.payload, flag.ack), frame('reset', 1, number32(constants.NGHTTP2_CANCEL)));
    });
    expect(afterLateReset).toEqual([]);
    client.socket.destroy();
  });

  it('a gRPC stream that ends in the middle of a message fails with INTERNAL', async () => {
    for (const path of ['/etcdserverpb.Lease/LeaseKeepAlive', '/quorate.v1.Session/Exchange']) {
      const client = RawClient.connect(member.port);
      client.send(requestFrame(1, `POST ${path}`, GRPC), frame('data', 1, Buffer.of(0, 0), flag.endStream));
      const trailers = await client.waitForFrame(({ payload }) => payload.includes('grpc-status'));
      expect(trailers?.payload.toString(), path).toContain('grpc-status\x0213');
      client.socket.destroy();
    }
  });
});

describe('incomplete HTTP/1.1 requests', () => {
  beforeAll(holdLock);

  it.each(httpRequests)('a %s has no effect if the connection closes before the body ends', async (_, request) => {
    const send = (framing: string, bytes: Buffer, end: 'end' | 'resetAndDestroy'): Promise<readonly string[]> =>
      effectsOf(async () => {
        const socket = connect(member.port, '127.0.0.1').resume();
        socket.write(`${lineOf(request)} HTTP/1.1\r\nhost: localhost\r\n${framing}${bytes.toString()}`);
        await roundTrip();
        await once(socket[end](), 'close');
      });
    const partial = unfinishedBody(request);
    for (const framing of ['content-length: 1000\r\n\r\n', 'transfer-encoding: chunked\r\n\r\nff\r\n']) {
      for (const end of ['end', 'resetAndDestroy'] as const)
        expect(await send(framing, partial, end), framing + end).toEqual([]);
    }
    expect(await send(`content-length: ${request.body.length}\r\n\r\n`, request.body, 'end')).not.toEqual([]);
  });
});

it.each(['close', 'terminate'] as const)(
  'an unfinished WebSocket message has no effect when the client calls %s()',
  async (end) => {
    const send = (fin: boolean): Promise<readonly string[]> =>
      effectsOf(async () => {
        const socket = new WebSocket(`ws://127.0.0.1:${member.port}/v3/lease/keepalive`);
        await once(socket, 'open');
        socket.send(RENEWAL_JSON, { fin });
        await roundTrip();
        socket[end]();
        await once(socket, 'close');
      });
    expect(await send(false)).toEqual([]);
    expect(await send(true)).toEqual(['keepAlive']);
  },
);
