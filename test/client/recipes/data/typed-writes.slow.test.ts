/** Tests that each typed write either stores what a read returns, or is refused. */
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import type { Client, Codec, Grant, OnceOptions } from '../../../../client/index.ts';
import { aborted, errorOf, startWithClients } from '../../fixture.ts';

type Write = (client: Client, value: z.ZodType, input: unknown) => Promise<unknown>;

const WRITES: Readonly<Record<string, Write>> = {
  'keyspace.put': (client, value, input) => client.keyspace('k/', { value }).put('a', input),
  'keyspace.update': (client, value, input) => client.keyspace('k/', { value }).update('a', () => input),
  'keyspace.compareAndSwap': (client, value, input) =>
    client.keyspace('k/', { value }).compareAndSwap('a', 'absent', input),
  'queue.add': (client, value, input) => client.queue('q', { value }).add(input),
  'queue.addOp': (client, value, input) => client.queue('q', { value }).addOp(input),
  once: (client, value, input) => client.once('o', () => input, { value }),
};
const LOST = [
  ['the Map at a.1.prices', { before: { b: [{}] }, a: [{}, { prices: new Map([['tea', 3]]) }] }],
  ['the Set at tags', { tags: new Set(['a']) }],
  ['the BigInt at id', { id: 1n }],
  ['the Map at a', { a: { toJSON: () => new Map() } }],
] as const;
const refusal = (text: string): object => ({ code: 'INVALID_VALUE', detail: expect.stringContaining(text) });

describe.each(Object.entries(WRITES))('%s', (name, write) => {
  it.each<readonly [string, unknown, z.ZodType]>([
    // `once` keeps such a result, and returns it to a caller whose schema accepts it.
    ...(name === 'once' ? [] : LOST).map(([text, input]) => [text, input, z.unknown()] as const),
    ['read back after encoding: at: ', { at: new Date(0) }, z.object({ at: z.date() })],
  ])('refuses a value, and reports "%s"', async (text, input, schema) => {
    const { cluster, client } = await startWithClients();
    expect(await errorOf(cluster, write(client, schema, input))).toMatchObject(refusal(text));
    expect(await client.kv.count({ prefix: '' })).toBe(name === 'once' ? 1 : 0);
  });

  it('accepts coercion, transforms, defaults, and a Set with toJSON', async () => {
    const { client } = await startWithClients();
    const schema = z.object({
      at: z.coerce.date(),
      tags: z.array(z.string()).transform((tags) => new Set(tags)),
      id: z.string().transform(BigInt),
      size: z.number().default(1),
      other: z.unknown(),
    });
    const other = Object.assign(new Set([1]), { toJSON: () => [1] });
    await expect(write(client, schema, { at: new Date(0), tags: ['a'], id: '1', other })).resolves.toBeDefined();
  });
});

it.each(LOST)('registry.register refuses metadata with %s', async (text, metadata) => {
  const { cluster, client } = await startWithClients();
  const registering = client.registry('api').register({ address: 'a:1', metadata });
  expect(await errorOf(cluster, registering)).toMatchObject(refusal(text));
});

describe('once', () => {
  const text: Codec = { encode: String, decode: (bytes) => Buffer.from(bytes).toString() };

  it.each([
    ['the Map', new Map(), {}],
    ['the Date at at', { at: new Date(0) }, {}],
    ['the value to write', 1, { value: z.string() as z.ZodType }],
    [
      'the codec cannot encode',
      1n,
      { codec: { encode: JSON.stringify, decode: (bytes) => JSON.parse(Buffer.from(bytes).toString()) } as Codec },
    ],
  ])('runs once, and gives every caller the refusal "%s"', async (reason, result, options) => {
    const { cluster, client, other } = await startWithClients();
    const run = vi.fn<() => unknown>(() => result);
    const call = (caller: Client): Promise<unknown> => caller.once('o', run, options).catch((error: unknown) => error);
    const errors = [...(await cluster.advanceUntil(Promise.all([client, other].map(call)))), await call(other)];
    for (const error of errors) expect(error).toMatchObject({ ...refusal(reason), outcome: 'unknown' });
    expect(run).toHaveBeenCalledOnce();
    const record = await client.kv.get('once/o');
    expect(() => JSON.parse(record?.text() ?? '0')).toThrow(SyntaxError);
  });

  it('lets a refusal expire with its ttl', async () => {
    const { cluster, client } = await startWithClients();
    await expect(client.once('o', () => 1n, { ttl: 1_000 })).rejects.toMatchObject(refusal('BigInt'));
    await cluster.advance(10_000);
    expect(await client.once('o', () => 1)).toBe(1);
  });

  const at = new Date(5);
  const dated = z.object({ at: z.coerce.date() });
  const dropped = { map: new Map([[1n, new Set([Number.NaN])]]), list: [undefined, -Infinity] };

  it.each<[string, unknown, OnceOptions<unknown>, z.ZodType]>([
    ['no schema', { at }, {}, dated],
    ['no schema for contents that JSON drops', dropped, {}, z.unknown()],
    ['a schema that cannot read it back', { at }, { value: z.object({ at: z.date() }) }, dated],
    ['a schema that rejects it', { id: 'a\0b' }, { value: z.object({ id: z.number() }) }, z.object({ id: z.string() })],
    ['a schema that rejects NaN but not null', Number.NaN, { value: z.number().nullable() }, z.nan()],
    ['a schema that rejects undefined', undefined, { value: z.string() }, z.undefined()],
    ['a codec that reads any bytes', 1, { value: z.string(), codec: text }, z.number()],
  ])('keeps the result of a call with %s, for a caller with the right schema', async (_, result, options, value) => {
    const { cluster, client, other } = await startWithClients();
    const run = vi.fn<() => unknown>(() => result);
    for (const wrong of [options, {}, { codec: text }, { value: z.never() }]) {
      const error = await errorOf(cluster, client.once('o', run, wrong));
      expect(error).toMatchObject({ ...refusal('The result is kept'), outcome: 'unknown' });
      expect(String(error)).not.toContain('delete');
    }
    expect(await other.once('o', run, { ...options, value })).toEqual(result);
    expect(run).toHaveBeenCalledOnce();
  });

  it('returns a BigInt or Map at once if the schema accepts it', async () => {
    const { client } = await startWithClients();
    const result = new Map([['a', 1n]]);
    expect(await client.once('o', () => result, { value: z.map(z.string(), z.bigint()) })).toEqual(result);
  });

  const cyclic: unknown[] = [];
  cyclic.push(cyclic);

  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['is cyclic', (client) => client.once('o', () => cyclic)],
    ['exceeds the request limit', (client) => client.once('o', () => [at, 'x'.repeat(2_000_000)])],
    ['0.11.0 has refused', (client) => client.kv.put('once/o', '\0quorate refused this result: a Date')],
  ])('does not run again after a result that %s, and lets the user supply one', async (_, store) => {
    const { cluster, client, other } = await startWithClients();
    await errorOf(cluster, store(client));
    const run = vi.fn<() => unknown>();
    const error = await errorOf(cluster, other.once('o', run, { value: z.unknown() }));
    expect(error).toMatchObject(refusal('The result was not kept: to supply one, write it to that key'));
    await other.kv.put('once/o', '7');
    expect([await other.once('o', run), run.mock.calls]).toEqual([7, []]);
  });

  it.each<[OnceOptions<unknown>, boolean]>([
    [{}, false],
    [{ value: z.string(), codec: text }, true],
  ])('writes the prefix of 0.11.0 only if its codec would read the other one (%#)', async (options, isOld) => {
    const { cluster, client } = await startWithClients();
    await errorOf(
      cluster,
      client.once('o', () => at, options),
    );
    expect((await client.kv.get('once/o'))?.text().startsWith('\0quorate refused this result: ')).toBe(isOld);
  });

  it('stores the result of Promise.all over tasks without a value as plain JSON', async () => {
    const { client, other } = await startWithClients();
    const task = vi.fn<() => Promise<void>>(async () => undefined);
    const run = (): Promise<unknown> => Promise.all([task(), Promise.all([task(), Promise.resolve(1)])]);
    for (const caller of [client, other]) expect(await caller.once('o', run)).toEqual([null, [null, 1]]);
    expect([task.mock.calls.length, (await client.kv.get('once/o'))?.text()]).toEqual([2, '[null,[null,1]]']);
  });

  it.each([
    [[undefined, undefined], false],
    [[[undefined], []], false],
    [[undefined, 1], true],
    [[], true],
  ])('stores %j after a stop that the function has seen: %s', async (result, isStored) => {
    const { cluster, client } = await startWithClients();
    const stopping = new AbortController();
    const started = Promise.withResolvers<void>();
    const run = async ({ stopSignal }: Grant): Promise<unknown> => {
      started.resolve();
      await aborted(stopSignal);
      return stopSignal.aborted && result;
    };
    const calling = client.once('o', run, { signal: stopping.signal });
    await started.promise;
    stopping.abort();
    await errorOf(cluster, calling);
    expect((await client.kv.get('once/o')) !== null).toBe(isStored);
  });

  it.each([
    [{ ttl: 600 }, 'ttl must be at least 1000 ms'],
    [{ lockTtl: 30 }, 'lockTtl must be at least 1000 ms'],
    [{ codec: { decode: String } as never }, 'codec must be'],
  ])('refuses %j before the function runs', async (options, reason) => {
    const { client } = await startWithClients();
    const run = vi.fn<() => void>();
    await expect(client.once('o', run, options)).rejects.toThrow(reason);
    expect(run).not.toHaveBeenCalled();
  });
});
