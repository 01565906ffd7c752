/** A client that leaves a large watch response unread is disconnected when another stream needs the memory. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:http2';
import type { Readable } from 'node:stream';
import { WatchRequest } from '../../../../proto/gen/etcd/watch.ts';
import { it } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { writeFramed } from '../../../../server/rpc/framing/message-frame.ts';
import { serveMember } from '../served-member.ts';
import { del, put } from '../../node/requests.ts';

/** The values exceed a pool of large responses, and the buffers of a TCP connection. */
const [KEYS, VALUE_BYTES, HEAP_BYTES] = [20, 1_000_000, 128 * 1024 * 1024];

async function overGrpc(url: string): Promise<Readable> {
  const session = connect(url);
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.Watch/Watch', 'content-type': 'application/grpc' };
  const stream = session.request(headers).on('close', () => session.destroy());
  const value = { key: Buffer.from('k'), rangeEnd: Buffer.from('l'), prevKv: true };
  const create = WatchRequest.fromPartial({ requestUnion: { $case: 'createRequest', value } });
  writeFramed(stream, Buffer.from(WatchRequest.encode(create).finish()));
  await once(stream, 'readable');
  return stream;
}

async function overGateway(url: string): Promise<Readable> {
  const body = JSON.stringify({ create_request: { key: btoa('k'), range_end: btoa('l'), prev_kv: true } });
  const sent = request(`${url}/v3/watch`, { method: 'POST', agent: false }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return response;
}

it.concurrent.for([
  { name: 'gRPC', open: overGrpc, error: 'NGHTTP2_INTERNAL_ERROR' },
  { name: 'gateway', open: overGateway, error: 'aborted' },
])(
  'a $name watch whose client has stopped reading is reset when another watch needs the memory',
  { tags: 'expensive', timeout: 60_000 },
  async ({ open, error }, { expect, onTestFinished }) => {
    const member = await serveMember({ heap: new HeapAccount(HEAP_BYTES) }, onTestFinished);
    for (let at = 0; at < KEYS; at += 1) await member.kv.put(put(`k${at}`, 'x'.repeat(VALUE_BYTES)));
    const stalled = await open(member.url);
    const ended = once(stalled, 'error').then(String);
    const reading = await open(member.url);
    await member.kv.deleteRange(del('k', 'l'));
    let bytes = 0;
    for await (const piece of reading as AsyncIterable<Buffer>) {
      bytes += piece.length;
      if (bytes > KEYS * VALUE_BYTES) break;
    }
    stalled.resume();
    expect(bytes).toBeGreaterThan(KEYS * VALUE_BYTES);
    expect(await ended).toContain(error);
  },
);
