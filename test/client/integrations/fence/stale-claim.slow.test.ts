/** Tests the error that the client logs when a fence rejects the token of a rightful holder. */
import { describe, expect, it, vi } from 'vitest';
import { type Client, isLockLost } from '../../../../client/index.ts';
import { fencedRedis, type FencingGrant } from '../../../../client/integrations/fence/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { z } from 'zod';
import { errorOf, startCluster, waitFor } from '../../fixture.ts';

const textOf = (token: number, end = ', 9000'): string =>
  `token ${token} is stale: the fence 'a' has seen a higher token${end}`;
const pgError = (token: number, end?: string): Error => Object.assign(new Error(textOf(token, end)), { code: 'QF001' });
const rejectClaim = ({ token }: FencingGrant): Promise<never> => Promise.reject(pgError(token));

async function start() {
  const cluster = await startCluster({ startsAt: new Date(55_000) });
  const error = vi.fn<(message: string, cause: unknown) => void>();
  const client = await cluster.connect('client', { logger: { ...silentLogger, error } });
  const other = await cluster.connect('other');
  return { cluster, client, other, error };
}

type Hold = (client: Client, work: (grant: FencingGrant) => Promise<never>) => Promise<unknown>;
const HOLDERS: Record<string, Hold> = {
  lock: (client, work) => client.locks.request('m', work),
  'lock without waitForRelease': (client, work) => client.locks.request('m', { waitForRelease: false }, work),
  'cached lock': (client, work) => client.mutex('m', { keepFor: 5_000 }).run(work),
  once: (client, work) => client.once('o', work),
  term: (client, work) => client.election('e').lead(work),
  'cron run': (client, work) => client.cron('c', { rule: '* * * * *', timezone: 'UTC' }, work),
  async job(client, work) {
    const queue = client.queue('q', { value: z.number() });
    await queue.add(1);
    return queue.process(work, { attempts: 1 });
  },
};

const WRAPPINGS: Record<string, (grant: FencingGrant) => Promise<unknown>> = {
  Drizzle: ({ token }) => Promise.reject(new Error('Failed query', { cause: pgError(token) })),
  Sequelize: ({ token }) => Promise.reject(Object.assign(new Error(textOf(token)), { original: pgError(token) })),
  Prisma: ({ token }) => {
    const error = new Error(`\nRaw query failed. Code: \`QF001\`. Message: \`${textOf(token)}\``);
    return Promise.reject(Object.assign(error, { code: 'P2010', meta: { code: 'QF001' } }));
  },
  fencedRedis: (grant) => fencedRedis({ call: async () => [0, '9000'] }, { name: 'a', grant }, []),
};

describe('a stale claim', () => {
  it.each(Object.entries(HOLDERS))('of a %s that was held to the end logs an error', async (_kind, hold) => {
    const { cluster, client, error } = await start();
    hold(client, rejectClaim).catch(() => undefined);
    await waitFor(cluster, () => error.mock.calls.length > 0);
    expect(error.mock.calls).toEqual([
      [expect.stringMatching(/was not lost, but .* mark 9000 .* delete the mark/), expect.any(Error)],
    ]);
  });

  it.each(Object.entries(WRAPPINGS))('is recognized in the error of %s', async (_kind, work) => {
    const { cluster, client, error } = await start();
    expect(isLockLost(await errorOf(cluster, client.locks.request('m', work)))).toBe(true);
    expect(error.mock.calls[0]?.[0]).toContain('the mark 9000');
  });

  it('is logged once a minute, also if the error names no mark', async () => {
    const { cluster, client, error } = await start();
    const fail = () => client.locks.request('m', ({ token }) => Promise.reject(pgError(token, '')));
    await errorOf(cluster, fail());
    await errorOf(cluster, fail());
    expect(error.mock.calls).toEqual([[expect.stringContaining('a higher mark'), expect.any(Error)]]);
    await cluster.advance(60_000);
    await errorOf(cluster, fail());
    expect(error).toHaveBeenCalledTimes(2);
  });

  it.each([true, false])('is not logged after a steal, with waitForRelease %s', async (waitForRelease) => {
    const { cluster, client, other, error } = await start();
    const stolen = client.locks.request('inner', { waitForRelease }, async (lock) => {
      await other.locks.request('inner', { steal: true }, () => undefined);
      await rejectClaim(lock);
    });
    expect(isLockLost(await errorOf(cluster, stolen))).toBe(true);
    await cluster.advance(1_000);
    expect(error).not.toHaveBeenCalled();
  });

  it.each(Object.entries(HOLDERS))('of another lock is not logged for a %s', async (_kind, hold) => {
    const { cluster, client, error } = await start();
    const work = vi.fn<(grant: FencingGrant) => Promise<never>>(({ token }) => Promise.reject(pgError(token * 10)));
    hold(client, work).catch(() => undefined);
    await cluster.advance(10_000);
    expect(work).toHaveBeenCalled();
    expect(error).not.toHaveBeenCalled();
  });

  it('is not logged if the callback has released its lock', async () => {
    const { cluster, client, error } = await start();
    const released = client.locks.request('m', async (lock) => {
      void lock.release();
      await rejectClaim(lock);
    });
    expect(await errorOf(cluster, released)).toMatchObject({ code: 'QF001' });
    expect(error).not.toHaveBeenCalled();
  });

  it('is not logged if the release gets no response', async () => {
    const { cluster, client, error } = await start();
    const isolated = client.locks.request('m', (lock) => {
      cluster.isolate(client);
      return rejectClaim(lock);
    });
    expect(isLockLost(await errorOf(cluster, isolated))).toBe(true);
    expect(error).not.toHaveBeenCalled();
  });
});

describe('the qualifiedName of a lock', () => {
  it.each([
    [undefined, 'report'],
    ['a/', 'a/report'],
    [Buffer.from([0xff, 0x2f]), 'ff2freport'],
  ])('in the namespace %s is %s', async (namespace, expected) => {
    const cluster = await startCluster();
    const client = await cluster.connect('client', namespace === undefined ? {} : { namespace });
    const names = client.locks.request('report', (lock) => [lock.name, lock.qualifiedName]);
    expect(await cluster.advanceUntil(names)).toEqual(['report', expected]);
  });
});
