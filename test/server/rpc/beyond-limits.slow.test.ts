/** Requests with numbers and lengths far over their limits each get a response, and the connection survives. */
import { once } from 'node:events';
import { connect, type IncomingHttpHeaders, type OutgoingHttpHeaders } from 'node:http2';
import { status } from '@grpc/grpc-js';
import { KVDefinition, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { LeaseKeepAliveRequest } from '../../../proto/gen/etcd/lease.ts';
import {
  GrantForceRequest,
  GrantProclaimRequest,
  GrantReleaseRequest,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { encodeMessage } from '../../../server/rpc/framing/codec.ts';
import { writeFramed } from '../../../server/rpc/framing/message-frame.ts';
import { serveMember } from './served-member.ts';

const member = await serveMember({}, afterAll);
const session = connect(`http://127.0.0.1:${member.port}`);
afterAll(() => session.destroy());

interface Status {
  readonly code: number;
  readonly detail: string;
}

/** The status of a call, or how its stream was reset. */
async function call(path: string, message: Uint8Array, headers: OutgoingHttpHeaders = {}): Promise<Status> {
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
    ...headers,
  });
  let result: Status | undefined;
  const read = (received: IncomingHttpHeaders): void => {
    if (received['grpc-status'] === undefined) return;
    result = {
      code: Number(received['grpc-status']),
      detail: [received['quorate-detail'] ?? ''].join(),
    };
  };
  stream.on('response', read);
  stream.on('trailers', read);
  stream.on('error', () => undefined);
  stream.resume();
  writeFramed(stream, Buffer.from(message));
  stream.end();
  await once(stream, 'close');
  return result ?? { code: -1, detail: `reset: ${stream.rstCode}` };
}

const keepAlive = encodeMessage(LeaseKeepAliveRequest, { ID: 1n });
const rangePath = `/${KVDefinition.fullName}/Range`;
const range = encodeMessage(RangeRequest, RangeRequest.fromPartial({ key: Buffer.from('k') }));

afterEach(async () => {
  expect(session.closed || session.destroyed).toBe(false);
  expect(await call(rangePath, range)).toMatchObject({ code: 0 });
});

describe('extreme gRPC headers', () => {
  it.each(['720H', '99999999H', '2147484S', '99999999S'])(
    'a very long grpc-timeout (%s) does not make the call expire early through a timer overflow',
    async (timeout) => {
      const headers = { 'grpc-timeout': timeout };
      expect(await call(rangePath, range, headers)).toMatchObject({ code: 0 });
      // Streams handle deadlines separately from unary calls.
      expect(await call('/etcdserverpb.Lease/LeaseKeepAlive', keepAlive, headers)).toMatchObject({ code: 0 });
    },
  );

  it.each([10_000, 60_000])(
    '%i bytes of metadata are accepted, and a method name of that length gets UNIMPLEMENTED',
    async (length) => {
      expect(await call(rangePath, range, { 'x-note': 'n'.repeat(length) })).toMatchObject({ code: 0 });
      expect(await call(`/a${'%'.repeat(length)}/c`, range)).toMatchObject({ code: status.UNIMPLEMENTED });
    },
  );
});

describe('oversized fields in lock requests', () => {
  const long = 'a'.repeat(150_000);
  const name = Buffer.from(long);

  it.each<[method: string, message: Buffer, detail: string]>([
    [
      'Release',
      encodeMessage(GrantReleaseRequest, { attempt: long, to: '' }),
      'an attempt id of 150000 bytes, at most 64',
    ],
    [
      'Release',
      encodeMessage(GrantReleaseRequest, { attempt: 'a', to: long }),
      'an attempt id of 150000 bytes, at most 64',
    ],
    [
      'Proclaim',
      encodeMessage(GrantProclaimRequest, { attempt: long, token: 1n, value: name }),
      'an attempt id of 150000 bytes, at most 64',
    ],
    [
      'Force',
      encodeMessage(GrantForceRequest, { name, token: 1n, reason: '' }),
      'a name of 150000 bytes, at most 1024',
    ],
    [
      'Force',
      encodeMessage(GrantForceRequest, { name: Buffer.from('a'), token: 1n, reason: long }),
      'a reason of 150000 characters, at most 4096',
    ],
  ])('Coordination.%s fails with INVALID_ARGUMENT and states the limit (%#)', async (method, message, detail) => {
    const refused = await call(`/quorate.v1.Coordination/${method}`, message);
    expect(refused).toMatchObject({ code: status.INVALID_ARGUMENT, detail: encodeURIComponent(detail) });
  });
});
