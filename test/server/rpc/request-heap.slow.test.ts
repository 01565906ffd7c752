/** A member with a tiny heap budget refuses the requests that would exceed it, and releases what each has reserved. */
import { connect } from 'node:http2';
import { RangeRequest, TxnRequest } from '../../../proto/gen/etcd/kv.ts';
import { GrantAcquireRequest, GrantAwaitRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { RequestMemory } from '../../../server/lib/request-memory.ts';
import { meteredTransport } from '../../../server/http/console/metered-transport.ts';
import { putCommand } from '../../../server/member/concurrency/key-queue.ts';
import { type ServedMember, serveMember } from './served-member.ts';
import { MemoryClient, openFrame, putting, reading, request, requestsFrame } from './session-client.ts';

/** Large requests may reserve about 1.8 MB of this heap together. */
const HEAP_BYTES = 4 * 1024 * 1024;
const ALL = { key: btoa('k'), range_end: btoa('l') };

let heap: HeapAccount;
let member: ServedMember;

beforeEach(async () => {
  heap = new HeapAccount(HEAP_BYTES);
  member = await serveMember({ heap });
});

afterEach(async () => {
  await vi.waitFor(() => expect(heap.reservedBytes).toBe(0), 10_000);
});

/** Writes keys without a reservation, and returns the revision. */
async function fill(keys: number, value: string, lease = 0n): Promise<number> {
  const success = Array.from({ length: keys }, (_, place) => putCommand(`k${place}`, value, lease));
  return (await member.kv.txn({ kind: 'txn', compares: [], success, failure: [] })).header.revision;
}

/** Calls the JSON gateway. Returns the error code, or the response. */
async function post(path: string, body: object): Promise<unknown> {
  const response = await member.http(`/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
  return response.headers['grpc-metadata-quorate-code'] ?? JSON.parse(response.body);
}

function call(path: string, message: Uint8Array): Promise<string | undefined> {
  return new Promise((resolve) =>
    member.server.inProcess.unary(path, message, {}, ({ quorateCode }) => resolve(quorateCode)),
  );
}

/** Reserves the heap of large requests, as concurrent requests would, and with `isAll` that of small ones too. */
function occupy(isAll = false): RequestMemory {
  const memory = new RequestMemory(heap);
  memory.hold(heap.requestBytesMax(isAll ? 'high' : 'low'));
  return memory;
}

const times = <T>(length: number, item: T): T[] => Array.from({ length }, () => item);

describe('the heap budget for Range results', () => {
  it('rejects an oversized read of an old revision, but allows it with keys_only or a limit', async () => {
    const revision = await fill(40, 'v'.repeat(100_000));
    await fill(40, '');
    expect(await post('kv/range', { ...ALL, revision })).toBe('RESPONSE_TOO_LARGE');
    expect(await post('kv/range', { ...ALL, revision, keys_only: true })).toHaveProperty('kvs.length', 40);
    expect(await post('kv/range', { ...ALL, revision, limit: 5 })).toHaveProperty('kvs.length', 5);
  });

  it.each([1_000, 5_000])('applies to the sum of all ranges in a transaction (%i keys per range)', async (keys) => {
    await fill(keys, '');
    const op = { request_range: { ...ALL, keys_only: true } };
    expect(await post('kv/txn', { success: times(2, op) })).toHaveProperty('responses.length', 2);
    expect(await post('kv/txn', { success: times(100, op) })).toMatch(/RESPONSE_TOO_LARGE|TOO_MANY_REQUESTS/);
    await vi.waitFor(() => expect(member.kv.openReads).toBe(0), 10_000);
  });

  it('fails a Txn with OUTCOME_UNKNOWN if its write was applied but its range results do not fit', async () => {
    await fill(1_000, '');
    const success = [
      { request_put: { key: btoa('a') } },
      ...times(100, { request_range: { ...ALL, keys_only: true } }),
    ];
    expect(await post('kv/txn', { success })).toBe('OUTCOME_UNKNOWN');
    expect(await post('kv/range', { key: btoa('a') })).toHaveProperty('count', '1');
  });

  it('does not limit the previous values that a delete with prev_kv returns', async () => {
    await fill(40, 'v'.repeat(100_000));
    expect(await post('kv/deleterange', { ...ALL, prev_kv: true })).toHaveProperty('prev_kvs.length', 40);
  });
});

describe('the heap budget for requests', () => {
  it('rejects a transaction that is small on the wire but exceeds the budget once decoded', async () => {
    const range = { request: { $case: 'requestRange', value: { key: Buffer.from('k') } } } as const;
    const inner = { request: { $case: 'requestTxn', value: { success: times(60, range) } } } as const;
    const txnOf = (lists: number) => TxnRequest.encode(TxnRequest.fromPartial({ success: times(lists, inner) }));
    expect(await call('/etcdserverpb.KV/Txn', txnOf(60).finish())).toBe('TOO_MANY_REQUESTS');
    expect(await call('/etcdserverpb.KV/Txn', txnOf(6).finish())).toBeUndefined();
  });

  it('refuses JSON that does not fit once parsed', async () => {
    expect(await post('kv/range', { ...ALL, unknown: times(10_000, {}) })).toBe('TOO_MANY_REQUESTS');
  });

  it('refuses a large body, and serves a small one, while other requests use the heap', async () => {
    const others = occupy();
    const put = (body: string) => member.http('/kv/a', { method: 'PUT', body });
    expect(await put('v'.repeat(500_000))).toMatchObject({ status: 429 });
    expect(await put('v')).toMatchObject({ status: 204 });
    others.close();
    expect(await put('v'.repeat(500_000))).toMatchObject({ status: 204 });
  });

  it('rejects even a small HTTP/2 request with status 429 once it is completely used up', async () => {
    const others = occupy(true);
    const session = connect(member.url);
    const headers = await new Promise((resolve) => session.request({ ':path': '/kv/a' }).on('response', resolve));
    expect(headers).toMatchObject({ ':status': 429, 'quorate-code': 'TOO_MANY_REQUESTS' });
    session.destroy();
    others.close();
  });

  it('rejects new streams once it is used up, and regains the memory of closed streams', async () => {
    const { retainedBytes } = heap;
    const codes: (string | undefined)[] = [];
    const handler = {
      onMessage: () => undefined,
      onEnd: (end: { quorateCode?: string | undefined }) => codes.push(end.quorateCode),
    };
    const streams = times(1_000, 0).map(() =>
      member.server.inProcess.stream('/etcdserverpb.Lease/LeaseKeepAlive', {}, handler),
    );
    await vi.waitFor(() => expect(codes).toContain('TOO_MANY_REQUESTS'), 10_000);
    for (const stream of streams) stream.cancel();
    await vi.waitFor(() => expect(heap.retainedBytes).toBe(retainedBytes), 10_000);
  });
});

describe('list requests on a member with a small heap', () => {
  it("fail to list leases or a lease's keys with TOO_MANY_REQUESTS until enough heap is free", async () => {
    await Promise.all(times(400, 0).map((_, id) => member.leases.grant({ id: BigInt(id + 1), ttl: 600n })));
    await fill(5_000, '', 1n);
    const lists = () => Promise.all([post('lease/timetolive', { ID: 1, keys: true }), post('lease/leases', {})]);
    const others = occupy();
    expect(await lists()).toEqual(['TOO_MANY_REQUESTS', 'TOO_MANY_REQUESTS']);
    others.close();
    expect(await lists()).toMatchObject([{ keys: { length: 5_000 } }, { leases: { length: 400 } }]);
  });

  it('succeed for a value that only looks like a protobuf message too large to decode', async () => {
    await fill(1, '\n\0'.repeat(50_000));
    expect([(await member.http('/kv/k0')).status, (await member.http('/kv/?list')).status]).toEqual([200, 200]);
  });

  it('JSON-escape a long value correctly if a multi-byte character spans two chunks', async () => {
    const value = `\u0001${'😀'.repeat(40_000)}"`;
    await member.http('/kv/a', { method: 'PUT', body: value });
    expect(JSON.parse((await member.http('/kv/?list')).body)).toMatchObject({
      entries: [{ key: 'a', value, version: 1 }],
    });
  });
});

describe('the heap budget for SDK session streams', () => {
  async function exchange(frame: Buffer, isDone: (client: MemoryClient) => boolean): Promise<MemoryClient> {
    const client = new MemoryClient(member.server.sessions);
    client.exchange.receive(openFrame());
    await vi.waitFor(() => expect(client.received.welcome).toBeDefined(), 10_000);
    client.exchange.receive(frame);
    await vi.waitFor(() => expect(isDone(client)).toBe(true), 10_000);
    client.exchange.close();
    return client;
  }

  it('executes the requests of a batch that fit, and refuses the rest as not applied', async () => {
    const puts = [1, 2, 3].map((number) => request(number, putting(`k${number}`, 'v'.repeat(400_000)), number));
    const { received } = await exchange(requestsFrame(puts), (client) => client.received.replies.length === 3);
    expect([1, 2, 3].map((number) => received.failureOf(number))).toEqual([
      undefined,
      undefined,
      'TOO_MANY_REQUESTS NOT_APPLIED again',
    ]);
  });

  it('ends the stream if even the error replies to a batch would exceed the budget', async () => {
    const reads = times(20_000, 0).map((_, place) => request(place + 1, reading('k')));
    const { received } = await exchange(requestsFrame(reads), (client) => client.received.isEnded);
    expect(received.goodbye?.failure?.code).toBe('TOO_MANY_REQUESTS');
  });

  it('releases the memory of a request batch while one of its requests is still blocked on a lock', async () => {
    const name = Buffer.from('n');
    await member.leases.grant({ id: 1n, ttl: 600n });
    const acquire = GrantAcquireRequest.fromPartial({ attempt: 'a', lease: 1n, names: [name] });
    await call('/quorate.v1.Coordination/Acquire', GrantAcquireRequest.encode(acquire).finish());
    const value = GrantAwaitRequest.fromPartial({ attempt: 'a', name, untilLost: true });
    const batch = [request(1, { $case: 'grantAwait', value }), request(2, putting('k', 'v'.repeat(400_000)), 1)];
    const isReleased = ({ received }: MemoryClient): boolean =>
      received.replies.length === 1 && heap.reservedBytes < 10_000;
    const { received } = await exchange(requestsFrame(batch), isReleased);
    expect([received.replies[0]?.number, received.failureOf(2)]).toEqual([2n, undefined]);
  });

  it('does not block the next write after a transaction is rejected with TOO_MANY_OPS', async () => {
    vi.spyOn(member.node.machine, 'rangedKeys').mockReturnValue(Infinity);
    const value = TxnRequest.fromPartial({
      success: [{ request: { $case: 'requestPut', value: { key: Buffer.from('a') } } }],
    });
    const client = new MemoryClient(member.server.sessions);
    client.exchange.receive(openFrame());
    for (const next of [request(1, { $case: 'txn', value }, 1), request(2, putting('k', 'v'), 2)]) {
      client.exchange.receive(requestsFrame([next]));
      await vi.waitFor(() => expect(client.received.replies).toHaveLength(Number(next.number)), 10_000);
    }
    client.exchange.close();
    expect([1, 2].map((number) => client.received.failureOf(number))).toEqual(['TOO_MANY_OPS NOT_APPLIED', undefined]);
  });

  it('counts replies that are buffered for a client that does not read', async () => {
    await fill(1_000, '');
    const read = reading('k', undefined, { rangeEnd: Buffer.from('l'), keysOnly: true });
    const client = new MemoryClient(member.server.sessions);
    client.isWritable = false;
    client.exchange.receive(openFrame());
    client.exchange.receive(requestsFrame(times(100, 0).map((_, place) => request(place + 1, read))));
    await vi.waitFor(() => expect(heap.reservedBytes).toBeGreaterThan(1_500_000), 10_000);
    expect(heap.reservedBytes).toBeLessThanOrEqual(heap.requestBytesMax('high'));
    client.exchange.close();
  });
});

it('a web console request reserves heap for its largest response, and fails if that exceeds the budget', async () => {
  await fill(5_000, '\n\0'.repeat(50));
  const memory = new RequestMemory(heap);
  const transport = meteredTransport(member.server.inProcess, memory);
  const read = (limit: bigint): Promise<unknown> => {
    const range = RangeRequest.fromPartial({ key: Buffer.from('k'), rangeEnd: Buffer.from('l'), limit });
    const bytes = RangeRequest.encode(range).finish();
    return new Promise((resolve) =>
      transport.unary('/etcdserverpb.KV/Range', bytes, {}, (end) => resolve(end.quorateCode ?? memory.bytes)),
    );
  };
  const [page, samePage, all] = [await read(500n), await read(500n), await read(0n)];
  memory.close();
  expect([samePage, all]).toEqual([page, 'RESPONSE_TOO_LARGE']);
  expect(page).toBeGreaterThan(500_000);
});
