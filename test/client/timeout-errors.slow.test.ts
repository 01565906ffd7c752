/** Tests that a timeout names the call, its duration and the application's line. */
import { describe, expect, it } from 'vitest';
import { type Client, put, type QuorateError } from '../../client/index.js';
import { errorOf, never, startWithClients } from './fixture.js';

const ANY = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const limit = { timeout: 700 };
const CALLS: Record<string, (client: Client) => Promise<unknown>> = {
  'kv.get': (client) => client.keyspace('k/', { value: ANY }).get('k', limit),
  'kv.put': (client) => client.kv.put('k', 'v', limit),
  'kv.add': (client) => client.counter('c').add(1, limit),
  'kv.scan': (client) => client.kv.scan({ prefix: 'k' }, limit).next(),
  'kv.update': (client) => client.kv.update('k', () => 'v', limit),
  'kv.compareAndSwap': (client) => client.kv.compareAndSwap('k', 'absent', 'v', limit),
  'txn.commit': (client) => client.txn().then(put('k', 'v')).commit(limit),
  'lease.grant': (client) => client.lease.grant({ ttl: 5_000, ...limit }),
  'locks.request': (client) => client.locks.request('l', limit, never),
  'locks.query': (client) => client.locks.query(limit),
  'mutex.acquire': (client) => client.mutex('l').acquire(limit),
  'mutex.run': (client) => client.multiLock(['a', 'b']).run(never, limit),
  'rwLock.read': (client) => client.rwLock('r').read(limit),
  'semaphore.tryRun': (client) => client.semaphore('s', { permits: 1 }).tryRun(never, limit),
  'election.lead': (client) => client.election('e').lead(never, limit),
  'election.campaign': (client) => client.election('e').campaign(limit),
  'election.leader': (client) => client.election('e').leader(limit),
  'barrier.enter': (client) => client.barrier('b').enter({ count: 2, ...limit }),
  'latch.wait': (client) => client.latch('l', ['a']).wait(limit),
  'client.once': (client) => client.once('o', never, limit),
  'client.transact': (client) => client.transact((tx) => tx.put('k', 'v'), limit),
  'client.mirror': (client) => client.mirror('m/', { value: ANY, ...limit }),
  'ids.next': (client) => client.ids('i').next(limit),
  'rateLimiter.take': (client) => client.rateLimiter('r', { limit: 1, window: 1_000 }).take(1, limit),
  'queue.add': (client) => client.queue('q', { value: ANY }).add({ timeout: 3 }, limit),
  'registry.instances': (client) => client.registry('s').instances(limit),
  'schedules.trigger': (client) => client.schedules.trigger('c', limit),
  'the RPC UserAdd': (client) => client.admin.users.add('u', null, limit),
};

async function applicationLine(call: () => Promise<unknown>): Promise<void> {
  await call();
}

async function timeoutOf(call: (client: Client) => Promise<unknown>): Promise<QuorateError> {
  const { cluster, client } = await startWithClients();
  await client.admin.users.list();
  cluster.pause('m1');
  const error = await errorOf(
    cluster,
    applicationLine(() => call(client)),
  );
  cluster.resume('m1');
  return error as QuorateError;
}

describe('a timeout', () => {
  it.each(Object.entries(CALLS))('names %s, its duration and the line that awaits it', async (name, call) => {
    const { code, message, stack } = await timeoutOf(call);
    expect(code).toBe('DEADLINE_EXCEEDED');
    expect(message).toContain(`${name} (timeout: 700 ms): `);
    expect(message).not.toContain('milliseconds');
    expect(stack).toMatch(/at (async )?applicationLine .*timeout-errors/);
  });

  it('names the default timeout, and keeps the facts of the error', async () => {
    expect(await timeoutOf((client) => client.kv.put('k', 'v'))).toMatchObject({
      message: expect.stringContaining('kv.put (timeout: 5000 ms): '),
      outcome: 'unknown',
      retryable: false,
      attempts: expect.any(Number),
    });
  });

  it('does not blame the cluster for a duration that looks like seconds', async () => {
    const { message } = await timeoutOf((client) => client.locks.request('l', { timeout: 10 }, never));
    expect(message).toContain('for 10 s, pass 10000');
    expect(message).not.toContain('cluster');
  });

  it('names a lock that is held', async () => {
    const { cluster, client, other } = await startWithClients();
    await other.mutex('l').acquire();
    const { message } = (await errorOf(cluster, client.locks.request('l', limit, never))) as Error;
    expect(message).toContain('(lock "app/mutex/l")');
  });

  const wait = (client: Client): Promise<never> => client.latch('l', ['a']).wait({ timeout: 200 }).then(never);
  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['a lock', (client) => client.locks.request('l', limit, () => wait(client))],
    ['a term', (client) => client.election('e').lead(() => wait(client), limit)],
    ['once', (client) => client.once('o', () => wait(client), limit)],
    ['update', (client) => client.kv.update('k', () => wait(client), limit)],
    ['transact', (client) => client.transact(() => wait(client), limit)],
  ])('inside the callback of %s keeps the name of the inner call', async (_, call) => {
    const { cluster, client } = await startWithClients();
    const { message } = (await errorOf(cluster, call(client))) as Error;
    expect(message).toContain('latch.wait (timeout: 200 ms)');
  });
});
