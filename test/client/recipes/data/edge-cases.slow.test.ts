import { afterEach, beforeEach, describe, expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import { add, append, type Client, type Transaction } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { type TestCluster, testCluster } from '../../../../testing/index.ts';

let cluster: TestCluster;
let client: Client;
let other: Client;
let warnings: string[];

beforeEach(async () => {
  warnings = [];
  cluster = await testCluster({ members: 1, stallTimeout: Infinity });
  client = await cluster.connect('app', { logger: { ...silentLogger, warn: (text) => void warnings.push(text) } });
  other = await cluster.connect('other');
});
afterEach(() => cluster.close());

describe('client.once (runs a callback once per key across clients)', () => {
  it('returns the result as transformed by the schema, to the first caller and to later ones', async () => {
    const value = z.string().transform((text) => text.length);
    const first = await other.once('a', () => 'four', { value });
    expectTypeOf(first).toEqualTypeOf<number>();
    expect([first, await client.once('a', () => '', { value })]).toEqual([4, 4]);
    expect(await other.once('b', () => new Date(5), { value: z.coerce.date() })).toEqual(new Date(5));
  });

  it.each([
    ['Date', { at: new Date(0) }],
    ['Map', new Map()],
    ['NaN', [Number.NaN]],
  ])('refuses a result that contains %s, which JSON alters', async (type, result) => {
    await expect(client.once('b', () => result)).rejects.toThrow(`does not preserve the ${type}`);
    await expect(other.once('b', () => result)).rejects.toMatchObject({ code: 'INVALID_VALUE', outcome: 'unknown' });
    expect(await other.kv.get('once/b')).not.toBeNull();
  });

  it('accepts undefined and plain JSON data as results', async () => {
    const data = { list: [1, null, 'a', true], absent: undefined };
    expect(await other.once('a', () => data)).toEqual(data);
    expect(await other.once('b', () => undefined)).toBeUndefined();
  });

  it('does not report a failed call as "not applied" when its callback has already written a key', async () => {
    const run = async (): Promise<void> => {
      await client.kv.put('k', 'text');
      await client.kv.add('k', 1);
    };
    await expect(client.once('a', run)).rejects.toMatchObject({ code: 'NOT_AN_INTEGER', outcome: 'unknown' });
  });
});

describe("the SDK's check that a value passes its schema after encoding and decoding", () => {
  it('does not corrupt the stored bytes if the decoder modifies its input buffer', async () => {
    const codec = {
      encode: (value: unknown) => Buffer.from(String(value)).reverse(),
      decode: (bytes: Uint8Array) => Buffer.from(bytes.reverse()).toString(),
    };
    await client.keyspace('k/', { value: z.string(), codec }).put('a', 'abc');
    expect(Buffer.from((await client.kv.get('k/a'))?.value ?? []).toString()).toBe('cba');
  });
});

describe('Transaction.require (makes a commit depend on holding a lock)', () => {
  describe.each([
    ['a write', (tx: Transaction): unknown => tx.put('k', 'new'), 'new'],
    ['only reads', (tx: Transaction): unknown => tx.get('k'), undefined],
  ])('in a transaction with %s', (_, work, stored) => {
    it('commits while the lock is held', async () => {
      const lock = await client.mutex('m').acquire();
      await client.transact((tx) => {
        tx.require(lock);
        return work(tx);
      });
      expect((await client.kv.get('k'))?.text()).toBe(stored);
    });

    it('rejects with FENCED and does not retry if the lock was lost without the client noticing', async () => {
      const lock = await client.mutex('m').acquire();
      const unaware = { '~ownership': true, guards: lock.guards, assertHeld: () => undefined } as const;
      await lock.release();
      let attempts = 0;
      const committing = client.transact((tx) => {
        attempts += 1;
        tx.require(unaware);
        return work(tx);
      });
      await expect(committing).rejects.toMatchObject({ code: 'FENCED', outcome: 'notApplied' });
      expect([attempts, await client.kv.get('k')]).toEqual([1, null]);
    });
  });

  it('rejects a mutex object that is passed instead of the result of mutex.acquire()', async () => {
    const committing = client.transact((tx) => tx.require(client.mutex('m') as never));
    await expect(committing).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

describe("the SDK's argument checks", () => {
  const value = z.number();

  it.each<[string, (one: Client) => unknown]>([
    ['a number as options', (one) => one.ids('a').next(500 as never)],
    [
      'a timeout on an add operation',
      (one) =>
        one
          .txn()
          .then(add('n', 1, { timeout: 5 } as never))
          .commit(),
    ],
    [
      'a timeout on an append operation',
      (one) =>
        one
          .txn()
          .then(append('p', '', { timeout: 5 } as never))
          .commit(),
    ],
    ['options of tx.get', (one) => one.transact((tx) => Reflect.apply(tx.get.bind(tx), tx, ['k', { revision: 1 }]))],
    ['prevKv in tx.put', (one) => one.transact((tx) => tx.put('k', '', { prevKv: true } as never))],
    ['an unknown callback option', (one) => one.queue('q', { value, onError: () => undefined } as never)],
    ['a number as the prefix of a keyspace', (one) => one.keyspace(7 as never, { value })],
    ['an object as the key of a keyspace', (one) => one.keyspace('k/', { value }).put({} as never, 1)],
    ['an unknown mode for invalid entries', (one) => one.keyspace('k/', { value }).list({ invalid: 'skip' } as never)],
    ['a job that a producer cannot read back', (one) => one.queue('q', { value: z.date() }).add(new Date())],
    ['a value that a keyspace cannot read back', (one) => one.keyspace('d/', { value: z.date() }).put('a', new Date())],
  ])('reject a misused argument (%s)', async (_, call) => {
    await expect(async () => call(client)).rejects.toThrow(/^INVALID_/);
    expect(warnings).toEqual([]);
  });

  it.each([undefined, null, {}])('reject %o as the prefix of a keyspace', (prefix) => {
    expect(() => client.keyspace(prefix as never, { value })).toThrow(
      /^INVALID_ARGUMENT.*prefix of a keyspace must be/,
    );
  });

  it('do not warn about valid options that one SDK method forwards to another', async () => {
    await client.kv.append('p/', '', { timeout: 1_000, ttl: 5_000 });
    await client.admin.members.list({ consistency: 'linearizable' });
    await client.admin.maintenance.hash(client.admin.endpoints[0] ?? '', { revision: 1 });
    expect(warnings).toEqual([]);
  });
});

describe("the SDK's subscription limits", () => {
  const LIMIT = 65_536;

  it('reject a client.mirror listener beyond the maximum, until another listener is removed', async () => {
    const mirror = await client.mirror('m/', { value: z.number() });
    const listen = (): (() => void) => mirror.onChange(() => undefined);
    const [remove] = Array.from({ length: LIMIT }, listen);
    expect(listen).toThrow(`at most ${LIMIT} listeners`);
    remove?.();
    expect(listen).not.toThrow();
  });

  it('reject a client.status() iterator beyond the maximum, until another iterator ends', async () => {
    const [first] = Array.from({ length: LIMIT }, () => client.status());
    expect(() => client.status()).toThrow(`at most ${LIMIT} status iterators`);
    await first?.return?.();
    expect(() => client.status()).not.toThrow();
  });
});
