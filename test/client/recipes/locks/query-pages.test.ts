/** Tests the options `owner` and `after` of `client.locks.query`. */
import { CoordinationDefinition, GrantMode } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Client, LockQueryOptions } from '../../../../client/index.ts';
import { type TestCluster, testCluster } from '../../../../testing/index.ts';

const duration = 60_000;
let cluster: TestCluster;
let client: Client;

beforeEach(async () => {
  cluster = await testCluster({ members: 1 });
  client = await cluster.connect('app');
});
afterEach(() => cluster.close());

const take = (owner: string, ...names: string[]) => client.multiLock(names).acquire({ owner, duration });

async function pagesOf(options: LockQueryOptions): Promise<string[][]> {
  const pages: string[][] = [];
  let after: string | undefined;
  do {
    const { held, next, truncated } = await client.locks.query({ ...options, after });
    expect(truncated).toBe(next !== undefined);
    pages.push(held.map(({ name }) => name));
    after = next;
  } while (after !== undefined);
  return pages;
}

it('lists every name of a prefix once, across pages', async () => {
  await take('o', 'a', 'b', 'b\0', 'b1', 'bü', 'b😀', 'c');
  expect(await pagesOf({ prefix: 'b', limit: 2 })).toEqual([['b', 'b\0'], ['b1', 'bü'], ['b😀']]);
  expect(await pagesOf({ limit: 7 })).toHaveLength(1);
  expect((await client.locks.query({ prefix: 'c', after: '' })).held).toMatchObject([{ name: 'c' }]);
  expect(await client.locks.query({ prefix: 'b', after: 'z' })).toEqual({ held: [], pending: [], truncated: false });
});

it('skips no name after one that is not UTF-8', async () => {
  const request = {
    attempt: 'raw',
    names: [Buffer.from('mutex/a\x80', 'latin1')],
    mode: GrantMode.EXPIRING,
    owner: 'o',
    durationMs: duration,
    noWait: true,
  };
  await client.admin.rpc.write(CoordinationDefinition, 'acquire', request);
  await take('o', 'aü');
  expect(await pagesOf({ limit: 1 })).toEqual([['a\ufffd'], ['aü']]);
});

it('finds the locks of an owner among more than 1,000 names', async () => {
  for (let batch = 0; batch < 11; batch += 1)
    await take('other', ...Array.from({ length: 100 }, (_, at) => `m/${batch}/${at}`));
  await take('o', 'a', 'y', 'z');
  expect(await pagesOf({ owner: 'o' })).toEqual([['a', 'y', 'z']]);
  expect(await pagesOf({ owner: 'o', limit: 2 })).toEqual([['a', 'y'], ['z']]);
  expect((await pagesOf({ owner: 'other' })).map(({ length }) => length)).toEqual([1_000, 100]);
  expect(await pagesOf({ owner: 'nobody' })).toEqual([[]]);
});

it('lists only the requests of the owner for a lock', async () => {
  await take('first', 'a');
  const waiter = await cluster.connect('waiter');
  const waiting = waiter
    .mutex('a')
    .acquire({ owner: 'next', duration, timeout: 2_000 })
    .catch(() => undefined);
  await cluster.advance(500);
  expect(await client.locks.query({ name: 'a', owner: 'next' })).toMatchObject({
    held: [],
    pending: [{ owner: 'next' }],
  });
  expect(await client.locks.query({ owner: 'first' })).toMatchObject({ held: [{ owner: 'first' }], pending: [] });
  await cluster.advanceUntil(waiting);
});

it.each([
  [{ owner: '' }, 'owner must not be empty'],
  [{ owner: 7 }, 'owner must be a string'],
  [{ after: null }, 'after must be a string'],
  [{ name: 'a', after: 'a' }, 'name and after exclude each other'],
])('refuses %o', async (options, text) => {
  await expect(client.locks.query(options as LockQueryOptions)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(text),
  });
});
