/** Tests that each typed write either stores what a read returns, or is refused. */
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import type { Client, Codec } from '../../../../client/index.ts';
import { errorOf, startWithClients } from '../../fixture.ts';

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
    ...LOST.map(([text, input]) => [text, input, z.unknown()] as const),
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

  it('stores no refusal that its codec would read as a result', async () => {
    const { client } = await startWithClients();
    const calling = client.once('o', () => 1 as never, { value: z.string(), codec: text });
    await expect(calling).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    expect(await client.kv.get('once/o')).toBeNull();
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
