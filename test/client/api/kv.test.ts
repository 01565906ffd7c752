/** Tests conditional writes against an in-process member. */
import { RangeRequest, RangeResponse } from '../../../proto/gen/etcd/kv.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Kv } from '../../../client/api/kv.ts';
import { TxnReleases } from '../../../client/api/txn-releases.ts';
import { ExpiringWrites } from '../../../client/calls/expiring-writes.ts';
import { Requests } from '../../../client/api/requests.ts';
import { QuorateError } from '../../../client/core/quorate-error.ts';
import { type Client, connect, del, get, type Sort, type StandardSchema } from '../../../client/index.ts';
import { systemClock } from '../../../client/lib/clock.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { systemRandom } from '../../../client/lib/random.ts';
import { ResponseReader } from '../../../client/wire/response-reader.ts';
import type { Request } from '../../../client/wire/request.ts';
import { type RunningServer, startServer } from '../../../server/index.ts';

const text: StandardSchema<string> = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value: String(value) }) },
};

describe('the lease of a key', () => {
  let server: RunningServer;
  let client: Client;

  beforeAll(async () => {
    server = await startServer({ dataDir: ':memory:' });
    client = await connect(server, { timeout: 15_000 });
  });
  afterAll(async () => {
    await client.close();
    await server.stop();
  });

  const leaseOf = async (key: string): Promise<string | undefined> => (await client.kv.get(key))?.lease;

  it('is kept by kv.update', async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    const texts = client.keyspace('kept/', { value: text });
    await client.kv.put('kept/1', '"a"', { lease });
    await client.kv.update('kept/1', () => '"b"');
    expect(await leaseOf('kept/1')).toBe(lease.id);
    await texts.update('1', (current) => `${current?.value}c`);
    expect(await client.kv.get('kept/1')).toMatchObject({ lease: lease.id, version: 3 });
    await lease.revoke();
    expect(await client.kv.get('kept/1')).toBeNull();
  });

  it('is replaced by kv.update with `lease`, and detached with keepLease: false', async () => {
    const [first, second] = await Promise.all([
      client.lease.grant({ ttl: 30_000 }),
      client.lease.grant({ ttl: 30_000 }),
    ]);
    await client.kv.put('told', '1', { lease: first });
    await client.kv.update('told', () => '2', { lease: second });
    expect(await leaseOf('told')).toBe(second.id);
    await client.kv.update('told', () => '3', { keepLease: false });
    expect(await leaseOf('told')).toBeUndefined();
    await expect(client.kv.update('new', () => '1', { lease: first, keepLease: true })).rejects.toMatchObject({
      code: 'LEASE_PROVIDED',
      outcome: 'notApplied',
    });
  });

  it('can be revoked during kv.update, which then reruns its callback with the key deleted', async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    await client.kv.put('ended', '1', { lease });
    const seen: (string | undefined)[] = [];
    const { isWritten } = await client.kv.update('ended', async (current) => {
      seen.push(current?.text());
      await lease.revoke();
      return current === null ? undefined : '2';
    });
    expect({ seen, isWritten }).toEqual({ seen: ['1', undefined], isWritten: false });
    expect(await client.kv.get('ended')).toBeNull();
  });

  it('is kept by compareAndSwap only with keepLease', async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    const texts = client.keyspace('swapped/', { value: text });
    const { revision } = await texts.put('1', 'a', { lease });
    const kept = await texts.compareAndSwap('1', { modRevision: revision }, 'b', { keepLease: true });
    expect([kept.ok, await leaseOf('swapped/1')]).toEqual([true, lease.id]);
    await client.kv.compareAndSwap('swapped/1', { value: '"b"' }, '"c"');
    expect(await leaseOf('swapped/1')).toBeUndefined();
    const absent = client.kv.compareAndSwap('swapped/2', 'absent', 'a', { keepLease: true });
    await expect(absent).rejects.toMatchObject({ code: 'KEY_NOT_FOUND', outcome: 'notApplied' });
  });
});

it('kv.scan reduces its page size after RESPONSE_TOO_LARGE', async () => {
  const limits: bigint[] = [];
  const call = async <Answer>({ body, decode }: Request<Answer>): Promise<Answer> => {
    const { limit } = RangeRequest.decode(body);
    limits.push(limit);
    if (limit > 2n) throw new QuorateError('RESPONSE_TOO_LARGE');
    const kvs = [{ key: Buffer.from(`k${limits.length}`) }];
    const page = RangeResponse.fromPartial({ header: { revision: 7n }, kvs, more: limits.length < 6 });
    return decode(new ResponseReader(RangeResponse.encode(page).finish()));
  };
  const writes = { begun: 0, unknownOutcomes: 0, settled: () => undefined };
  const deps = {
    caller: { call, writes, close: () => Promise.resolve() },
    requests: new Requests(undefined),
    timeoutMs: 5_000,
    isExactlyOnce: () => true,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    streamRange: () => expect.unreachable(),
  };
  const kv = new Kv({ ...deps, expiring: new ExpiringWrites(deps), releases: new TxnReleases(deps) });
  const keys: string[] = [];
  for await (const { key } of kv.scan({ prefix: '' }, { pageSize: 10 })) keys.push(key);
  expect([keys, limits]).toEqual([
    ['k4', 'k5', 'k6'],
    [10n, 5n, 3n, 2n, 2n, 2n],
  ]);
});

it.each([{ by: 'key', order: 'desc' }, { by: 'created' }])(
  'a range request rejects the invalid sort option %j',
  (sort) => {
    const requests = new Requests(undefined);
    const wanted = { sort: sort as Sort };
    const refusal = expect.objectContaining({ code: 'INVALID_ARGUMENT' });
    expect(() => requests.range({ prefix: '' }, 'linearizable', wanted)).toThrow(refusal);
    expect(() => requests.txn([], [get({ prefix: '' }, wanted).wire], [])).toThrow(refusal);
  },
);

it('a range delete rejects `end: undefined`, but accepts an omitted `end`', () => {
  const requests = new Requests(undefined);
  const refusal = expect.objectContaining({ code: 'INVALID_ARGUMENT' });
  // The compiler accepts this without a cast when `exactOptionalPropertyTypes` is off, which is the default.
  const forgotten = { start: 'a', end: undefined } as unknown as { start: string };
  expect(() => requests.delete(forgotten, false)).toThrow(refusal);
  expect(() => requests.txn([], [del(forgotten).wire], [])).toThrow(refusal);
  expect(requests.delete({ start: 'a' }, false).isWrite).toBe(true);
  expect(requests.range(forgotten, 'linearizable', {}).isWrite).toBe(false);
});
