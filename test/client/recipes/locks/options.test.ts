/** Tests that locks, elections and barriers refuse bad options, and that the calls that give them up only warn. */
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { startCluster, startWithClients } from '../../fixture.ts';

const noop = (): void => undefined;
const semaphore = (client: Client) => client.semaphore('a', { permits: 1 });

const calls: Record<string, (client: Client, options: object) => Promise<unknown>> = {
  'mutex.acquire': (client, options) => client.mutex('a').acquire(options),
  'mutex.tryAcquire': (client, options) => client.mutex('a').tryAcquire(options),
  'mutex.run': (client, options) => client.mutex('a').run(noop, options),
  'mutex.tryRun': (client, options) => client.mutex('a', { keepFor: 1_000 }).tryRun(noop, options),
  'rwLock.read': (client, options) => client.rwLock('a').read(options),
  'semaphore.acquire': (client, options) => semaphore(client).acquire(options),
  'semaphore.tryAcquire': (client, options) => semaphore(client).tryAcquire(options),
  'semaphore.run': (client, options) => semaphore(client).run(noop, options),
  'semaphore.tryRun': (client, options) => semaphore(client).tryRun(noop, options),
  'locks.request': (client, options) => client.locks.request('a', options, noop),
  'election.campaign': (client, options) => client.election('a').campaign(options),
  'election.lead': (client, options) => client.election('a').lead(noop, options),
  'barrier.enter': (client, options) =>
    client.barrier('a').enter(('ttl' in options ? { count: 1, ...options } : options) as never),
};

it.each(Object.entries(calls))('%s refuses a lock as options, and a ttl in seconds', async (_, call) => {
  const { client } = await startWithClients();
  const refusal = (text: string) => ({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(text) });
  await expect(call(client, await client.mutex('held').acquire())).rejects.toMatchObject(refusal('not a lock'));
  await expect(call(client, { ttl: 30 })).rejects.toMatchObject(refusal('for 30 s, pass 30000'));
});

describe('a call that gives something up', () => {
  const misspelled = { timout: 5_000 } as object;

  it.each<[string, (client: Client) => Promise<unknown>, unknown]>([
    ['grant.release', async (client) => (await client.mutex('a').acquire()).release(misspelled), true],
    ['grant.release', async (client) => (await client.mutex('a').acquire({ duration: 500 })).release(misspelled), true],
    ['term.resign', async (client) => (await client.election('a').campaign()).resign(misspelled), true],
    ['presence.leave', async (client) => (await client.barrier('a').enter({ count: 1 })).leave(misspelled), undefined],
  ])('succeeds and warns of an unknown option: %s', async (method, call, result) => {
    const warnings: string[] = [];
    const logger = { debug: noop, info: noop, error: noop, warn: (message: string) => warnings.push(message) };
    expect(await call(await (await startCluster()).connect('client', { logger }))).toBe(result);
    expect(warnings).toEqual([expect.stringContaining(`${method} has no option "timout"`)]);
  });
});
