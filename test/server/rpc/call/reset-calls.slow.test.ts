/**
 * Calls that the client resets right after opening them. An uncaught exception would end a member, and fails this run.
 */
import { once } from 'node:events';
import { constants } from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { KVDefinition, RangeRequest } from '../../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../../proto/gen/etcd/lease.ts';
import { LockDefinition, LockRequest } from '../../../../proto/gen/etcd/lock.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { rejectConnection } from '../../../../server/rpc/listener/reject.ts';
import { callOn } from '../call-on.ts';
import { TestServer } from '../test-server.ts';
import { serveMember } from '../served-member.ts';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const FRAMES = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6 } as const;
const END_HEADERS = 4;
const END_STREAM = 1;
const PING = Buffer.from('are here');
const NOTHING = Buffer.alloc(0);

function frame(kind: keyof typeof FRAMES, stream: number, payload: Buffer, flags = 0): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(FRAMES[kind], 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

function headers(path: string, contentType: string): Buffer {
  const named = { ':method': 'POST', ':scheme': 'http', ':authority': 'a', ':path': path, 'content-type': contentType };
  const fields = Object.entries(named).flatMap((field) => [
    Buffer.of(0),
    ...field.flatMap((text) => [Buffer.of(text.length), Buffer.from(text)]),
  ]);
  return frame('headers', 1, Buffer.concat(fields), END_HEADERS);
}

/** Sends a call and its RST_STREAM in one write. Resolves when the server has processed both. */
async function sendAndReset(port: number, code: number, path: string, body = NOTHING, type = 'application/grpc') {
  const socket: Socket = connect(port, '127.0.0.1');
  const reason = Buffer.alloc(4);
  reason.writeUInt32BE(code);
  const call = [headers(path, type), frame('data', 1, body, END_STREAM), frame('reset', 1, reason)];
  socket.write(Buffer.concat([PREFACE, frame('settings', 0, NOTHING), ...call, frame('ping', 0, PING)]));
  let received = NOTHING;
  while (!received.includes(PING)) received = Buffer.concat([received, ...((await once(socket, 'data')) as Buffer[])]);
  socket.destroy();
}

const { NGHTTP2_NO_ERROR, NGHTTP2_INTERNAL_ERROR, NGHTTP2_CANCEL } = constants;

describe.each([NGHTTP2_NO_ERROR, NGHTTP2_INTERNAL_ERROR, NGHTTP2_CANCEL])(
  'an RST_STREAM with code %i right after the request',
  (code) => {
    let fixture: TestServer;
    beforeAll(async () => {
      fixture = await TestServer.open();
    });
    afterAll(() => fixture.close());

    it.each([
      ['a unary call', '/etcdserverpb.KV/Range', NOTHING],
      ['an oversized unary call', '/etcdserverpb.KV/Range', Buffer.of(0, 255, 255, 255, 255)],
      ['a session', '/quorate.v1.Session/Exchange', NOTHING],
      ['a watch', '/etcdserverpb.Watch/Watch', NOTHING],
      ['an unknown method', '/etcdserverpb.KV/Nonsense', NOTHING],
    ])('leaves the server able to serve later calls (request: %s)', async (_, path, body) => {
      await sendAndReset(fixture.server.addresses[0]?.port ?? 0, code, path, body);
      await fixture.call(KVDefinition, KVDefinition.methods.range, RangeRequest.fromPartial({ key: Buffer.from('k') }));
    });

    it.each(['application/grpc', 'text/plain'])(
      'does not crash a server that is rejecting the connection (content type %s)',
      async (type) => {
        const server = createServer((socket) => {
          socket.once('data', (bytes: Buffer) => {
            socket.pause();
            socket.unshift(bytes);
            rejectConnection(socket, bytes, 'not you', systemClock);
          });
        });
        await once(server.listen(0, '127.0.0.1'), 'listening');
        const address = server.address();
        await sendAndReset(typeof address === 'object' ? (address?.port ?? 0) : 0, code, '/a/b', NOTHING, type);
        server.close();
        expect(server.listening).toBe(false);
      },
    );
  },
);

it('a Lock call whose stream is reset immediately does not keep the next client from getting the lock', async () => {
  const member = await serveMember();
  const client = member.connect();
  const { leaseGrant } = LeaseDefinition.methods;
  for (const ID of [1n, 2n]) await callOn(client, LeaseDefinition, leaseGrant, { ID, TTL: 60n });
  const name = Buffer.from('n');
  const request = encodeMessage(LockRequest, { name, lease: 1n });
  const body = Buffer.concat([Buffer.of(0, 0, 0, 0, request.length), request]);
  await sendAndReset(member.port, NGHTTP2_CANCEL, '/v3lockpb.Lock/Lock', body);
  const { key } = await callOn(client, LockDefinition, LockDefinition.methods.lock, { name, lease: 2n }, 5_000);
  expect(key.toString()).toBe('n/2');
});
