/** Tests the warnings and hints for common mistakes, and the logging of the application's errors. */
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type Client, put, workSet } from '../../client/index.ts';
import { createWarningLogger, silentLogger } from '../../client/lib/logger.ts';
import { aborted, errorOf, never, startCluster } from './fixture.ts';

const ANY = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;

async function start(options: { readonly timeout?: number } = {}) {
  const cluster = await startCluster();
  const [warnings, errors]: [string[], unknown[]] = [[], []];
  const warn = (message: string, error: unknown): void => {
    warnings.push(message);
    errors.push(error);
  };
  const client = await cluster.connect('a', { ...options, logger: { ...silentLogger, warn } });
  return { cluster, client, warnings, errors };
}

describe('a small duration', () => {
  it.each<[string, (client: Client, ms: number) => Promise<unknown>]>([
    ['ttl', (client, ttl) => client.lease.grant({ ttl })],
    ['ttl', (client, ttl) => client.locks.request('l', { ttl }, () => undefined)],
    ['ttl', (client, ttl) => client.mutex('l').acquire({ ttl })],
    ['ttl', (client, ttl) => client.queue('q', { value: ANY }).process(never, { ttl })],
    ['ttl', (client, ttl) => client.once('o', () => 1, { ttl })],
    ['lockTtl', (client, lockTtl) => client.once('o', () => 1, { lockTtl })],
  ])('is refused as the TTL of a lease: %s (%#)', async (name, call) => {
    const { client } = await start();
    await expect(call(client, 30)).rejects.toThrow(new RegExp(`^INVALID_ARGUMENT.*${name} .*for 30 s, pass 30000$`));
  });

  it.each<(client: Client) => unknown>([
    (client) => client.kv.put('k', 'v', { ttl: 30 }),
    (client) => client.kv.put('k', 'v', { timeout: 80 }),
    (client) => client.locks.request('l', { lockDelay: 30 }, () => undefined),
    (client) => client.mutex('l').run(() => undefined, { stopTimeout: 30 }),
    (client) => client.partitions('p', { count: 1, rebalanceDelay: 30 }),
    (client) => client.rateLimiter('r', { limit: 1, window: 100 }).take(),
  ])('is accepted elsewhere, without a warning (%#)', async (call) => {
    const { client, warnings } = await start({ timeout: 90 });
    await call(client);
    expect(warnings).toEqual([]);
  });
});

it.each([{ id: 1 }, 7])('the value %j is rejected with a hint about JSON and keyspaces', async (given) => {
  const { client } = await start();
  const value = given as never;
  for (const call of [
    () => client.kv.put('k', value),
    () => client.txn().then(put('k', value)).commit(),
    () => client.kv.update('k', () => value),
    () => client.transact((tx) => tx.put('k', value)),
    () => client.election('e').lead(never, { value }),
  ])
    await expect(call()).rejects.toThrow(/INVALID_ARGUMENT.*JSON\.stringify.*client\.keyspace/);
});

it('an object as the metadata of a lock is rejected by the name of the option', async () => {
  const { client } = await start();
  await expect(client.mutex('l').acquire({ metadata: {} as never })).rejects.toThrow('metadata must be a string');
});

it.each<(client: Client, callback: never) => Promise<unknown>>([
  (client, callback) => client.mutex('l').acquire(callback),
  (client, callback) => client.rwLock('l').write(callback),
  (client, callback) => client.semaphore('l', { permits: 1 }).acquire(callback),
])('a callback for a method that takes none is refused (%#)', async (acquire) => {
  const { client } = await start();
  await expect(acquire(client, never as never)).rejects.toThrow('not a function');
});

describe("the error of an application's callback", () => {
  const bug = new TypeError('a bug');
  const fail = (): never => {
    throw bug;
  };
  const failLate = ({ signal }: { readonly signal: AbortSignal }): Promise<never> => aborted(signal).then(fail);
  const addJob = (client: Client): Promise<unknown> => client.queue('q', { value: ANY }).add(1);

  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['a queue job', (client) => addJob(client).then(() => client.queue('q', { value: ANY }).process(fail))],
    ['a partition', (client) => client.partitions('p', { count: 1 }).run(fail)],
    [
      'an item',
      (client) => client.kv.put('k', '1').then(() => workSet(client, 'w', { prefix: 'k', value: ANY }).run(fail)),
    ],
    ['a cron run', (client) => client.cron('c', { rule: '* * * * * *', timezone: 'UTC' }, fail)],
    ['a health check', (client) => client.registry('s').register({ address: 'a:1', check: checkOnce() })],
    [
      'a listener of a mirror',
      async (client) => [(await client.mirror('m', { value: ANY })).onChange(fail), await client.kv.put('m', '1')],
    ],
    ['an ended term', (client) => client.election('e').lead(failLate)],
    ['a former holder', (client) => client.locks.request('l', failLate)],
    ['an ended partition', (client) => client.partitions('p', { count: 1 }).run(failLate)],
    ['an ended job', (client) => addJob(client).then(() => client.queue('q', { value: ANY }).process(failLate))],
  ])('reaches the logger as an object from %s', async (_, run) => {
    const { cluster, client, errors } = await start();
    run(client).catch(() => undefined);
    await cluster.advance(7_000);
    cluster.isolate(client);
    await cluster.advance(15_000);
    cluster.heal();
    await errorOf(cluster, client.close({ timeout: 100 }));
    expect(errors).toContain(bug);
  });

  it.each([
    ['a mistake', (client: Client) => client.kv.put('', 'value'), 1],
    ['the loss', (_: Client, signal: AbortSignal) => Promise.reject(signal.reason), 0],
  ])('is a warning after a lost lock only if it is not the usual way to stop: %s', async (_, act, count) => {
    const { cluster, client, warnings } = await start();
    const running = client.locks.request('l', async ({ signal }) => {
      await aborted(signal);
      await act(client, signal);
    });
    running.catch(() => undefined);
    await cluster.advance(100);
    cluster.isolate(client);
    await cluster.advance(15_000);
    cluster.heal();
    expect(warnings.filter((text) => text.includes('a former holder'))).toHaveLength(count);
  });

  it('is shown as JSON if it is a plain object', async () => {
    const { cluster, client, warnings } = await start();
    await addJob(client);
    void client.queue('q', { value: ANY }).process(() => Promise.reject({ status: 500 }));
    await cluster.advance(100);
    expect(warnings[0]).toContain('failed: {"status":500}');
  });

  function checkOnce(): () => boolean {
    let checks = 0;
    return () => (checks += 1) === 1 || fail();
  }

  it('is printed with its stack by the default logger', async () => {
    createWarningLogger().warn('the job failed', bug);
    expect(await once(process, 'warning')).toMatchObject([{ message: 'the job failed', detail: bug.stack }]);
  });
});
