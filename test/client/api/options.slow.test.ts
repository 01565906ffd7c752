import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, cmp, connect, del, get, type Op, put, type Txn } from '../../../client/index.ts';
import { DISTINCT_WARNINGS_MAX, silentLogger } from '../../../client/lib/logger.ts';
import { type RunningServer, startServer } from '../../../server/index.ts';

let server: RunningServer;
let client: Client;
let namespace: string;
let warnings: string[];

function open(): Promise<Client> {
  return connect(server, {
    namespace,
    logger: { ...silentLogger, warn: (message) => warnings.push(message) },
  });
}

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
});
afterAll(() => server.stop());
beforeEach(async ({ task }) => {
  namespace = `${task.id}/`;
  warnings = [];
  client = await open();
});
afterEach(() => client.close());

it('a read with the `revision` option returns the data as of that revision', async () => {
  const { revision } = await client.kv.put('r/a', 'old');
  await client.kv.put('r/a', 'new');
  const { revision: later } = await client.kv.put('r/b', 'new');
  expect((await client.kv.get('r/a', { revision }))?.text()).toBe('old');
  expect((await client.kv.list({ prefix: 'r/' }, { revision })).count).toBe(1);
  expect(await client.kv.count({ prefix: 'r/' }, { revision })).toBe(1);
  expect((await client.kv.scan({ prefix: 'r/' }, { revision }).next()).value?.text()).toBe('old');
  await expect(client.kv.get('r/a', { revision, consistency: { revision: later } })).rejects.toThrow(
    'consistency.revision',
  );
});

it('keyspace.list with keysOnly returns keys without values, and keyspace.scan refuses the option', async () => {
  await client.kv.put('n/a', 'not a number');
  const numbers = client.keyspace('n/', { value: z.number() });
  expect((await numbers.list({ keysOnly: true })).entries).toMatchObject([{ key: 'a', value: undefined }]);
  await expect(numbers.scan({ keysOnly: true } as object).next()).rejects.toThrow('does not support keysOnly');
});

async function expectRefused(text: string, call: () => unknown): Promise<void> {
  const before = await client.kv.list({ prefix: '' });
  await expect((async () => call())()).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    detail: expect.stringContaining(text),
  });
  expect((await client.kv.list({ prefix: '' })).revision).toBe(before.revision);
}

it.each<[string, (options: object) => unknown]>([
  ['revision', (options) => client.kv.put('k', 'v', options)],
  ['revision', (options) => put('k', 'v', options)],
  ['revision', (options) => client.txn().then(del('k')).commit(options)],
  ['limit', (options) => client.kv.delete('k', options)],
  ['limit', (options) => client.kv.scan('k', options).next()],
  ['invalid', (options) => client.watch('k', options)],
  ['direction', (sort) => client.kv.list('k', { sort } as object)],
])('a method refuses %s, which is an option elsewhere (%#)', async (name, call) => {
  await client.kv.put('k', 'v');
  await expectRefused(`has no option "${name}"`, () => call({ [name]: 1 }));
});

it.each([{}, { revison: 1 }, { revision: 1, maxStalenessMs: 1 }])(
  'a read refuses the consistency %j',
  async (consistency) => {
    await expectRefused('consistency must be', () => client.kv.get('k', { consistency } as object));
  },
);

it.each([
  ['end', { prefix: 'a', end: 'b' }],
  ['end', { prefix: 'a', end: undefined }],
  ['start', { prefix: 'a', start: 'a1' }],
  ['rangeEnd', { start: 'a', rangeEnd: 'b' }],
  ['limit', { prefix: 'a', limit: 1 }],
])('every method refuses a range with the extra field %s (%j)', async (name, given) => {
  await client.kv.put('a1', 'v');
  const range = given as { prefix: string };
  for (const call of [
    () => client.kv.list(range),
    () => client.kv.count(range),
    () => client.kv.scan(range).next(),
    () => client.kv.delete(range),
    () => client.txn().then(del(range)).commit(),
    () => client.txn().else(get(range)).commit(),
    () => client.txn().if(cmp(range).count.equals(1)).commit(),
    () => client.watch(range),
    () => client.admin.roles.grantPermission('r', 'read', range),
    () => client.admin.roles.revokePermission('r', range),
  ])
    await expectRefused(`cannot have the field "${name}"`, call);
});

it('then and else append their operations', async () => {
  const txn = client.txn().if(cmp('a').absent()).then(put('a', '1')).else(get('a')).then(put('b', '2')).else(get('b'));
  expect((await txn.commit()).results).toHaveLength(2);
  const again = await txn.commit();
  expect(!again.ok && again.results.map((entry) => entry?.text())).toEqual(['1', '2']);
});

it('a transaction that a loop builds from an empty list commits, also from a reused builder', async () => {
  const empty: Txn<readonly Op<unknown>[]> = client.txn();
  for (const keys of [[], ['a', 'b'], []]) {
    let txn = empty;
    for (const key of keys) txn = txn.then(put(key, 'v'));
    expect(await txn.commit()).toMatchObject({ ok: true, results: { length: keys.length } });
  }
});

it.each<[string, (txn: Txn) => unknown]>([
  ['then', (txn) => txn.then(put('k', 'v'))],
  ['else', (txn) => txn.else(put('k', 'v'))],
  ['if', (txn) => txn.if(cmp('k').absent()).then(put('k', 'v'))],
])('an empty builder is refused if the result of its %s was discarded', async (_, extend) => {
  const txn = client.txn();
  extend(txn);
  await expectRefused('return a new builder', () => txn.commit());
  expect((await txn.then().commit()).ok).toBe(true);
  extend(txn);
  await expectRefused('return a new builder', () => txn.commit());
});

it('a builder that is awaited without commit is refused', async () => {
  await expectRefused('call commit()', () => client.txn().then(put('k', 'v')));
});

it.each([new AbortController(), { signal: new AbortController() }])(
  'the error for an AbortController in place of its signal says to pass { signal } (%#)',
  async (options) => {
    await expectRefused('not an AbortController: pass { signal }', () => client.kv.put('k', 'v', options as object));
  },
);

it('lease.grant refuses a TTL below 1,000 ms, which stays valid for a key', async () => {
  await expectRefused('for 600 s, pass 600000', () => client.lease.grant({ ttl: 600 }));
  await expectRefused('at least 1000 ms', () => client.lease.grant({ ttl: 999.5 }));
  await client.lease.grant({ ttl: 1_000 });
  await client.kv.put('k', 'v', { ttl: 600 });
});

it('revoke ends a lease despite an unknown option, with one warning per name up to a limit', async () => {
  const lease = await client.lease.grant({ ttl: 60_000 });
  await client.kv.put('k', 'v', { lease });
  await lease.revoke({ a: 1 } as object);
  await lease.revoke({ a: 1 } as object);
  expect(await client.kv.get('k')).toBeNull();
  expect(warnings).toEqual([expect.stringContaining('"a"')]);
  for (let index = 0; index < DISTINCT_WARNINGS_MAX; index += 1) await lease.revoke({ [`option${index}`]: 1 });
  expect(warnings).toHaveLength(DISTINCT_WARNINGS_MAX);
});

it('TypeScript and the client refuse a lock, a lease, a function and a mixed range in a variable', async () => {
  const [lock, lease] = [await client.mutex('m').acquire(), await client.lease.grant({ ttl: 60_000 })];
  const [mixed, foreign] = [
    { prefix: 'a', end: 'b' },
    { start: 'a', rangeEnd: 'b' },
  ];
  // @ts-expect-error -- a lock is not an options object
  await expectRefused('txn().require', () => client.kv.put('k', 'v', lock));
  // @ts-expect-error -- a lock is not an options object
  await expectRefused('txn().require', () => put('k', 'v', lock));
  // @ts-expect-error -- a lease is not an options object
  await expectRefused('pass { lease }', () => client.kv.put('k', 'v', lease));
  // @ts-expect-error -- a function is not an options object
  await expectRefused('not a function', () => connect(server, () => undefined));
  // @ts-expect-error -- a prefix has no end
  await expectRefused('"end"', () => client.kv.delete(mixed));
  // @ts-expect-error -- the bound is named end
  await expectRefused('"rangeEnd"', () => client.kv.delete(foreign));
});
