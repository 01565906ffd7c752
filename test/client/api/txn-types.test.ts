/** Compile-time tests of the transaction and keyspace types. They need no cluster. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import type { Client } from '../../../client/client.ts';
import type { Entry } from '../../../client/api/keyspace.ts';
import type { StandardSchema } from '../../../client/api/standard-schema.ts';
import { cmp, del, get, Op, put, Txn } from '../../../client/api/txn.ts';
import { Requests } from '../../../client/api/requests.ts';
import { TxnReleases } from '../../../client/api/txn-releases.ts';
import { ExpiringWrites } from '../../../client/calls/expiring-writes.ts';
import { systemClock } from '../../../client/lib/clock.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { systemRandom } from '../../../client/lib/random.ts';
import type { KeyValue } from '../../../client/wire/key-value.ts';
import type { DeleteResult, PutResult, RangeResult } from '../../../client/wire/kv-responses.ts';

const failingCaller = {
  call: () => Promise.reject(new Error('nobody')),
  writes: { begun: 0, unknownOutcomes: 0, settled: () => undefined },
  close: () => Promise.resolve(),
};
const deps = {
  logger: silentLogger,
  caller: failingCaller,
  clock: systemClock,
  random: systemRandom,
  timeoutMs: 5_000,
  isExactlyOnce: () => true,
};
const txn = (isExactlyOnce = true): Txn =>
  new Txn({
    ...deps,
    isExactlyOnce: () => isExactlyOnce,
    requests: new Requests(undefined),
    expiring: new ExpiringWrites(deps),
    releases: new TxnReleases(deps),
  });

describe('client.txn()', () => {
  it('types the results of repeated then and else calls in order', () => {
    const built = txn()
      .then(put('a', '1'))
      .else(get('a'))
      .then(del('b'))
      .else(get({ prefix: 'c' }));
    type Result = Awaited<ReturnType<typeof built.commit>>;
    expectTypeOf<Extract<Result, { ok: true }>['results']>().toEqualTypeOf<[PutResult, DeleteResult]>();
    expectTypeOf<Extract<Result, { ok: false }>['results']>().toEqualTypeOf<[KeyValue | null, RangeResult]>();
  });

  it('rejects a lock release operation with UNSUPPORTED on etcd', async () => {
    const release = new Op({ kind: 'release', name: Buffer.from('mutex/x'), attempt: 'a' });
    await expect(txn(false).then(release).commit()).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });

  it('types its results as a tuple that matches the operations', () => {
    const built = txn()
      .if(cmp('k').exists())
      .then(put('k', 'v'), get('x'), get({ prefix: 'a/' }), del('y'))
      .else(get('k'));
    type Result = Awaited<ReturnType<(typeof built)['commit']>>;
    expectTypeOf<Extract<Result, { ok: true }>['results']>().toEqualTypeOf<
      [PutResult, KeyValue | null, RangeResult, DeleteResult]
    >();
    expectTypeOf<Extract<Result, { ok: false }>['results']>().toEqualTypeOf<[KeyValue | null]>();
    const empty = txn().if(cmp('k').absent());
    type Empty = Awaited<ReturnType<(typeof empty)['commit']>>;
    expectTypeOf<Empty['results']>().toEqualTypeOf<[]>();
  });

  it('rejects with INVALID_ARGUMENT if it is awaited without commit()', async () => {
    const careless = async (): Promise<unknown> => txn().then(put('k', 'v')) as unknown;
    await expect(careless()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it('rejects an invalid operation, an empty key and an invalid value', async () => {
    expect(() => txn().then({} as Op<unknown>)).toThrow('INVALID_ARGUMENT');
    await expect(txn().then(put('', 'v')).commit()).rejects.toMatchObject({ code: 'EMPTY_KEY' });
    await expect(txn().if(cmp('').exists()).commit()).rejects.toMatchObject({ code: 'EMPTY_KEY' });
    await expect(
      txn()
        .then(put('k', 1 as never))
        .commit(),
    ).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

describe('a keyspace (typed view of a key prefix)', () => {
  it('infers its value types from the schema', () => {
    interface User {
      readonly name: string;
    }
    const use = (
      client: Pick<Client, 'keyspace'>,
      schema: StandardSchema<{ name: string; age?: number }, User>,
    ): void => {
      const users = client.keyspace('users/', { value: schema });
      expectTypeOf(users.get('a')).resolves.toEqualTypeOf<Entry<string, User> | null>();
      expectTypeOf<Parameters<(typeof users)['put']>[1]>().toEqualTypeOf<{ name: string; age?: number }>();
      const numbered = client.keyspace('n/', {
        value: schema,
        key: { encode: (id: number) => String(id), decode: Number },
      });
      expectTypeOf<Parameters<(typeof numbered)['get']>[0]>().toEqualTypeOf<number>();
    };
    // `use` only has to compile, and is never called.
    expect(use).toBeTypeOf('function');
  });
});
