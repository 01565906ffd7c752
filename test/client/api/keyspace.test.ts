import { describe, expect, it } from 'vitest';
import { Keyspace, type KeyspaceOptions } from '../../../client/api/keyspace.ts';
import type { Kv } from '../../../client/api/kv.ts';
import type { StandardSchema } from '../../../client/api/standard-schema.ts';
import type { Watch, WatchBatch } from '../../../client/api/watch.ts';
import { revision } from '../../../client/core/ids.ts';
import { KeyValue } from '../../../client/wire/key-value.ts';

interface User {
  readonly name: string;
}

/** A schema that accepts objects with a `name` and converts the name to upper case. */
const schema: StandardSchema<User, User> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: async (value) =>
      typeof value === 'object' && value !== null && 'name' in value && typeof value.name === 'string'
        ? { value: { name: value.name.toUpperCase() } }
        : { issues: [{ message: 'a name is missing' }] },
  },
};

const kv = (key: string, text: string): KeyValue =>
  new KeyValue(Buffer.from(key), Buffer.from(text), revision(2), revision(3), 1, undefined);

class Setup {
  readonly puts: unknown[] = [];
  stored: readonly KeyValue[] = [];
  batches: readonly WatchBatch[] = [];

  users(options: Partial<KeyspaceOptions<User, User, string>> = {}): Keyspace<User, User, string> {
    const stored = (): readonly KeyValue[] => this.stored;
    const fake = {
      get: async () => this.stored[0] ?? null,
      list: async () => ({ entries: this.stored, more: false, count: 1, revision: revision(9) }),
      scan: async function* (this: void) {
        yield* stored();
      },
      put: async (key: string, value: string) => {
        this.puts.push([key, value]);
        return { revision: revision(4) };
      },
      delete: async (key: string) => ({ revision: revision(4), deleted: key === 'users/a' ? 1 : 0 }),
      compareAndSwap: async () => ({ ok: false, revision: revision(4), current: this.stored[0] ?? null }),
      update: async (_key: string, change: (current: KeyValue | null) => Promise<unknown>) => {
        this.puts.push(await change(this.stored[0] ?? null));
        return { revision: revision(4), isWritten: true, value: undefined };
      },
    };
    const { batches } = this;
    const watch = async function* (): AsyncGenerator<WatchBatch> {
      yield* batches;
    };
    return new Keyspace(fake as unknown as Kv, watch as unknown as () => Watch, 'users/', {
      value: schema,
      ...options,
    });
  }
}

describe('Keyspace (a key prefix with schema-validated values)', () => {
  it('writes a valid value as JSON under its prefix, and rejects an invalid value', async () => {
    const setup = new Setup();
    await setup.users().put('a', { name: 'ann' });
    expect(setup.puts).toEqual([['users/a', '{"name":"ann"}']]);
    await expect(setup.users().put('a', {} as User)).rejects.toMatchObject({
      code: 'INVALID_VALUE',
      outcome: 'notApplied',
      cause: [{ message: 'a name is missing' }],
    });
    expect(setup.puts.length).toBe(1);
  });

  it('returns values as transformed by the schema', async () => {
    const setup = new Setup();
    setup.stored = [kv('users/a', '{"name":"ann"}')];
    expect(await setup.users().get('a')).toEqual({
      key: 'a',
      value: { name: 'ANN' },
      createRevision: 2,
      modRevision: 3,
      version: 1,
      lease: undefined,
    });
    expect((await setup.users().list()).entries.map(({ value }) => value)).toEqual([{ name: 'ANN' }]);
    for await (const { key, value } of setup.users().scan()) expect([key, value]).toEqual(['a', { name: 'ANN' }]);
    expect(await setup.users().compareAndSwap('a', 'absent', { name: 'b' })).toMatchObject({
      ok: false,
      current: { value: { name: 'ANN' } },
    });
    setup.stored = [];
    expect(await setup.users().get('a')).toBeNull();
    expect(await setup.users().delete('a')).toMatchObject({ deleted: 1 });
  });

  it.each([
    [undefined, 'wrong'],
    [[], 'wrong'],
    [['pools', 0, 'size'], 'pools.0.size: wrong'],
    [[{ key: 'pools' }, { key: Symbol('id') }], 'pools.Symbol(id): wrong'],
    [[null, { key: Object.create(null) }], '?.?: wrong'],
  ])('names the invalid field with the path %j', async (path, text) => {
    const validate = () => ({ issues: [{ message: 'wrong', path: path as never }] });
    const users = new Setup().users({ value: { '~standard': { ...schema['~standard'], validate } } });
    await expect(users.put('a', { name: '' })).rejects.toMatchObject({ detail: `the value to write: ${text}` });
  });

  it('rejects with INVALID_VALUE when a stored value fails the schema or is not JSON', async () => {
    const setup = new Setup();
    setup.stored = [kv('users/a', '{}')];
    await expect(setup.users().get('a')).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    setup.stored = [kv('users/a', 'no json')];
    await expect(setup.users().get('a')).rejects.toMatchObject({ code: 'INVALID_VALUE' });
  });

  it("returns invalid entries separately from valid ones with invalid: 'report'", async () => {
    const setup = new Setup();
    setup.stored = [kv('users/a', '{"name":"a"}'), kv('users/b', '{}'), kv('users/c', 'no json')];
    setup.batches = [{ kind: 'initial', entries: setup.stored, revision: revision(5) }];
    const users = setup.users();
    const entries = [{ key: 'a', value: { name: 'A' } }];
    const invalid = [
      { kv: setup.stored[1], error: { code: 'INVALID_VALUE', message: expect.stringContaining('a name is missing') } },
      { kv: setup.stored[2], error: { code: 'INVALID_VALUE' } },
    ];
    await expect(users.list()).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    expect(await users.list({ invalid: 'report' })).toMatchObject({ entries, invalid, revision: 9 });
    const scanned = [];
    for await (const found of users.scan({ invalid: 'report' })) scanned.push(found);
    expect(scanned).toMatchObject([
      { kind: 'entry', entry: entries[0] },
      ...invalid.map((found) => ({ kind: 'invalid', ...found })),
    ]);
    const received = [];
    for await (const batch of users.watch({ initial: true, invalid: 'report' })) {
      received.push(batch.kind === 'initial' ? [batch.entries, batch.invalid] : []);
    }
    expect(received).toMatchObject([[entries, invalid]]);
  });

  it('delivers a put event when a valid value replaces an invalid one', async () => {
    const setup = new Setup();
    const put = { kind: 'put', kv: kv('users/a', '{"name":"a"}'), prev: kv('users/a', '{}') } as const;
    setup.batches = [{ kind: 'events', events: [put], revision: revision(5) }];
    for await (const batch of setup.users().watch({ prevKv: true })) {
      expect(batch).toEqual({ kind: 'events', revision: 5, events: [{ kind: 'put', entry: expect.anything() }] });
    }
  });

  it('passes the parsed value to the update callback and writes its result', async () => {
    const setup = new Setup();
    setup.stored = [kv('users/a', '{"name":"ann"}')];
    await setup.users().update('a', (current) => ({ name: `${current?.value.name} B.` }));
    await setup.users().update('a', () => undefined);
    expect(setup.puts).toEqual(['{"name":"ANN B."}', undefined]);
  });

  it('delivers parsed watch events, and an `invalid` event for a value that fails the schema', async () => {
    const setup = new Setup();
    const at = revision(5);
    setup.batches = [
      { kind: 'initial', entries: [kv('users/a', '{"name":"a"}')], revision: at },
      { kind: 'synced', revision: at },
      {
        kind: 'events',
        revision: at,
        events: [
          { kind: 'put', kv: kv('users/b', '{"name":"b"}'), prev: kv('users/b', '{"name":"old"}') },
          { kind: 'put', kv: kv('users/c', '{}') },
          { kind: 'delete', key: 'users/b', keyBytes: Buffer.from('users/b'), revision: at, cause: 'leaseExpired' },
        ],
      },
      { kind: 'resync', revision: at },
    ];
    const received = [];
    for await (const batch of setup.users().watch()) received.push(batch);
    expect(received).toMatchObject([
      { kind: 'initial', entries: [{ key: 'a', value: { name: 'A' } }] },
      { kind: 'synced' },
      {
        kind: 'events',
        events: [
          { kind: 'put', entry: { key: 'b', value: { name: 'B' } }, prev: { value: { name: 'OLD' } } },
          { kind: 'invalid', error: { code: 'INVALID_VALUE' } },
          { kind: 'delete', key: 'b', cause: 'leaseExpired' },
        ],
      },
      { kind: 'resync' },
    ]);
  });

  it('reports an exception from the schema or codec as INVALID_VALUE', async () => {
    const setup = new Setup();
    setup.stored = [kv('users/a', '{"name":"a"}')];
    const fail = (): never => {
      throw new Error('failed');
    };
    const throwing = { '~standard': { ...schema['~standard'], validate: fail } };
    const invalid = { code: 'INVALID_VALUE', cause: { message: 'failed' } };
    await expect(setup.users({ value: throwing }).get('a')).rejects.toMatchObject(invalid);
    const users = setup.users({ codec: { encode: fail, decode: fail } });
    await expect(users.put('a', { name: 'a' })).rejects.toMatchObject(invalid);
    expect(await users.list({ invalid: 'report' })).toMatchObject({ entries: [], invalid: [{ error: invalid }] });
  });

  it('encodes and decodes keys and values with custom codecs', async () => {
    const setup = new Setup();
    const users = setup.users({
      key: {
        encode: (key) => key.toUpperCase(),
        decode: (path) => {
          if (path === 'BAD') throw new Error('bad');
          return path.toLowerCase();
        },
      },
      codec: {
        encode: (value) => (value as User).name,
        decode: (bytes) => ({ name: Buffer.from(bytes).toString() }),
      },
    });
    await users.put('a', { name: 'ann' });
    expect(setup.puts).toEqual([['users/A', 'ann']]);
    setup.stored = [kv('users/A', 'ann')];
    expect(await users.get('a')).toMatchObject({ key: 'a', value: { name: 'ANN' } });
    setup.stored = [kv('users/BAD', 'ann')];
    await expect(users.get('a')).rejects.toMatchObject({ code: 'INVALID_VALUE' });
  });
});
