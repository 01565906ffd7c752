import { afterAll, beforeAll, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect, del, get, put, revision as revisionOf } from '../../../client/index.js';
import { type RunningServer, startServer } from '../../../server/index.js';

let server: RunningServer;
let client: Client;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  client = await connect(server);
});
afterAll(async () => {
  await client.close();
  await server.stop();
});

it('reads return the state at the revision option, and refuse two different revisions', async () => {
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

const calls: Record<string, (options: object) => unknown> = {
  'kv.get': (options) => client.kv.get('k', options),
  'kv.list': (options) => client.kv.list('k', options),
  'kv.count': (options) => client.kv.count('k', options),
  'kv.scan': (options) => client.kv.scan('k', options).next(),
  'kv.put': (options) => client.kv.put('k', 'v', options),
  'kv.delete': (options) => client.kv.delete('k', options),
  'kv.compareAndSwap': (options) => client.kv.compareAndSwap('k', 'absent', 'v', options),
  'kv.update': (options) => client.kv.update('k', () => 'v', options),
  'kv.compact': (options) => client.kv.compact(revisionOf(1), options),
  put: (options) => put('k', 'v', options),
  get: (options) => get({ prefix: 'k' }, options),
  del: (options) => del('k', options),
  'txn.commit': (options) => client.txn().commit(options),
  'lease.grant': (options) => client.lease.grant({ ttl: 5_000, ...options }),
  'lease.revoke': async (options) => (await client.lease.grant({ ttl: 5_000 })).revoke(options),
  'lease.timeToLive': async (options) =>
    client.lease.timeToLive((await client.lease.grant({ ttl: 5_000 })).id, options),
  watch: (options) => client.watch('k', options),
  status: (options) => client.status(options),
  keyspace: (options) => client.keyspace('k', { value: z.number(), ...options }),
  mutex: (options) => client.mutex('m', options),
  'mutex.acquire': (options) => client.mutex('m').acquire(options),
  'grant.release': async (options) => (await client.mutex('released').acquire()).release(options),
  semaphore: (options) => client.semaphore('s', { permits: 1, ...options }),
  'barrier.enter': (options) => client.barrier('b').enter({ count: 1, ...options }),
  'presence.leave': async (options) => (await client.barrier('left').enter({ count: 1 })).leave(options),
  'latch.countDown': (options) => client.latch('l', ['a']).countDown('a', options),
  'latch.wait': (options) => client.latch('l', ['a']).wait(options),
  'latch.remove': (options) => client.latch('l', ['a']).remove(options),
  'election.observe': (options) => client.election('e').observe(options),
  'term.proclaim': (options) => client.election('e').lead((term) => term.proclaim('v', options)),
};

it.each<readonly [string, string]>([
  ...Object.keys(calls).map((method) => [method, 'timeOut'] as const),
  ['kv.put', 'revision'],
  ['kv.delete', 'limit'],
  ['kv.scan', 'limit'],
  ['watch', 'revision'],
])('%s refuses the option %s and writes no key', async (method, name) => {
  await expect((async () => calls[method]?.({ [name]: 1 }))()).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    detail: expect.stringContaining(`has no option "${name}"`),
  });
  expect(await client.kv.get('k')).toBeNull();
});
