import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect, del, get, put, revision as revisionOf } from '../../../client/index.js';
import { DISTINCT_WARNINGS_MAX, silentLogger } from '../../../client/lib/logger.js';
import { type RunningServer, startServer } from '../../../server/index.js';

let server: RunningServer;
let client: Client;
let namespace: string;
let warnings: string[];

function open(options: object = {}): Promise<Client> {
  return connect(server, {
    namespace,
    logger: { ...silentLogger, warn: (message) => warnings.push(message) },
    ...options,
  });
}

async function useStrictClient(): Promise<void> {
  await client.close();
  client = await open({ strictOptions: true });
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
  put: (options) =>
    client
      .txn()
      .then(put('k', 'v', options))
      .commit(),
  get: (options) =>
    client
      .txn()
      .else(get({ prefix: 'k' }, options))
      .commit(),
  del: (options) => client.txn().then(del('k', options)).commit(),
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
  'latch.wait': (options) =>
    Promise.all([client.latch('l', ['a']).wait(options), client.latch('l', ['a']).countDown('a')]),
  'latch.remove': (options) => client.latch('l', ['a']).remove(options),
  'election.observe': (options) => client.election('e').observe(options),
  cron: (options) => client.cron('c', { rule: '0 3 * * *', timezone: 'UTC', ...options }, () => undefined),
  'term.resign': (options) => client.election('e').lead((term) => term.resign(options)),
  'term.proclaim': (options) => client.election('e').lead((term) => term.proclaim('v', options)),
};

async function expectRejected(name: string, call: () => unknown): Promise<void> {
  await expect((async () => call())()).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    detail: expect.stringContaining(`has no option "${name}"`),
  });
  expect(await client.kv.get('k')).toBeNull();
}

const ignored: readonly (readonly [method: string, name: string])[] = [
  ...Object.keys(calls).map((method) => [method, 'timeOut'] as const),
  ['kv.put', 'limit'],
  ['kv.scan', 'limit'],
  ['kv.compareAndSwap', 'revision'],
  ['watch', 'revision'],
];

it.each(ignored)('the SDK method %s ignores the unknown option %s and logs a warning', async (method, name) => {
  await calls[method]?.({ [name]: 1 });
  expect(warnings).toEqual([expect.stringContaining(`ignores "${name}"`)]);
});

it.each(ignored)('with strictOptions, the SDK method %s rejects the unknown option %s', async (method, name) => {
  await useStrictClient();
  await expectRejected(name, () => calls[method]?.({ [name]: 1 }));
});

it.each([
  ['kv.put', 'revision'],
  ['put', 'revision'],
  ['txn.commit', 'revision'],
  ['kv.delete', 'limit'],
  ['kv.delete', 'revision'],
  ['del', 'limit'],
  ['del', 'revision'],
])(
  'the write method %s rejects the unsupported option %s, because ignoring it could lose data',
  async (method, name) => {
    await expectRejected(name, () => calls[method]?.({ [name]: 1 }));
  },
);

it('kv.add, counter.get and a put in client.transact reject unknown options even without strictOptions', async () => {
  const options: object = { timeOut: 1 };
  await expectRejected('timeOut', () => client.kv.add('k', 1, options));
  await expectRejected('timeOut', () => client.counter('c').get(options));
  await expectRejected('timeOut', () => client.transact((transaction) => transaction.put('k', 'v', options)));
});

it('strictOptions rejects unknown options of connect and of later calls, but only for its own client', async () => {
  await expectRejected('timeOut', () => open({ strictOptions: true, timeOut: 1 }));
  await expect(open({ strictOptions: 'false' })).rejects.toThrow('strictOptions must be true or false');
  const strict = await open({ strictOptions: true });
  const op = put('k', 'v', { requestId: 1 } as object);
  await expectRejected('requestId', () => strict.txn().then(op).commit());
  expect((await client.txn().then(op).commit()).ok).toBe(true);
  await strict.close();
});

it('a client warns only once about each unknown option name, and caps the total number of these warnings', async () => {
  await client.kv.get('k', { a: 1 } as object);
  await client.kv.put('k', 'v', { a: 1, b: 1 } as object);
  expect(warnings).toEqual([expect.stringContaining('"a"'), expect.stringContaining('"b"')]);
  for (let index = 0; index < DISTINCT_WARNINGS_MAX; index += 1) client.mutex('m', { [`option${index}`]: 1 });
  expect(warnings).toHaveLength(DISTINCT_WARNINGS_MAX);
});

it.each<[string, (body: (handle: object) => Promise<void>) => Promise<unknown>]>([
  ['lock', (body) => client.mutex('m').run(body)],
  ['lease', async (body) => body(await client.lease.grant({ ttl: 5_000 }))],
  ['term', (body) => client.election('e').lead(body)],
  [
    'cron run',
    (body) =>
      new Promise((resolve, reject) => {
        client
          .cron('c', { rule: '* * * * * *', timezone: 'UTC' }, (run) => body(run).then(resolve, reject))
          .catch(reject);
      }),
  ],
])(
  'a KV call accepts a %s object as its options, without treating its fields as `ttl` or `revision`',
  async (_, hold) => {
    await hold(async (handle) => {
      await client.kv.put('h/a', '1', handle);
      await client.kv.update('h/a', () => '2', handle);
      expect(await client.kv.get('h/a', handle)).toMatchObject({ version: 2, lease: undefined });
      expect((await client.keyspace('h/', { value: z.number() }).list(handle)).count).toBe(1);
      const { results } = await client
        .txn()
        .then(get({ prefix: 'h/' }, handle))
        .commit(handle);
      expect(results[0]?.count).toBe(1);
      await expectRejected('limit', () => client.kv.delete('h/a', { ...handle, limit: 1 } as object));
      await client.kv.delete('h/a', handle);
    });
  },
);

it('passing a lock or lease object as the options of kv.put logs a warning, or fails with strictOptions', async () => {
  await client.mutex('m').run((lock) => client.kv.put('a', 'v', lock));
  expect(warnings).toContainEqual(expect.stringContaining('ignores "token"'));
  await useStrictClient();
  const lease = await client.lease.grant({ ttl: 60_000 });
  await expectRejected('id', () => client.kv.put('k', 'v', lease));
});

it('queue.add rejects a lease object as its options, because the lease ID would be misread as the job ID', async () => {
  const lease: object = await client.lease.grant({ ttl: 60_000 });
  await expectRejected('revision', () => client.queue('q', { value: z.number() }).add(1, lease));
});
