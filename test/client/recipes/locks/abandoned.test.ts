import { describe, expect, it } from 'vitest';
import { errorOf, startWithClients } from '../../fixture.ts';

/** Longer than each test, so that no lock is freed by the expiry of its lease. */
const ttl = 600_000;

describe('while another lock keeps the shared lease alive, the client', () => {
  it('withdraws a waiter that timed out', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.mutex('kept').acquire({ ttl });
    await other.mutex('m').acquire();
    const waiting = client.mutex('m').acquire({ ttl, timeout: 500 });
    expect(await errorOf(cluster, waiting)).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await cluster.advance(1_000);
    expect((await other.locks.query()).pending).toEqual([]);
  });

  it('completes a release that timed out in an outage', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.mutex('kept').acquire({ ttl });
    const lock = await client.mutex('m').acquire({ ttl });
    cluster.isolate(client);
    await cluster.advance(10_000);
    expect(await errorOf(cluster, lock.release({ timeout: 500 }))).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await cluster.advance(1_000);
    cluster.heal();
    await cluster.advance(20_000);
    expect((await other.locks.query()).held).toMatchObject([{ name: 'kept' }]);
  });
});

describe('a release that gives up in an outage', () => {
  async function isolatedHolder(options = { ttl }) {
    const { cluster, client, other } = await startWithClients();
    const lock = await client.mutex('m').acquire(options);
    cluster.isolate(client);
    return { cluster, other, lock };
  }

  it.each([
    ['timeout', () => ({ timeout: 500 })],
    ['signal', () => ({ signal: AbortSignal.abort() })],
  ])('by its %s limits neither a concurrent call, a later call nor the disposal', async (_, limits) => {
    const { cluster, other, lock } = await isolatedHolder();
    const first = errorOf(cluster, lock.release(limits()));
    const concurrent = lock.release();
    expect(await first).toBeInstanceOf(Error);
    const timedOut = { code: 'DEADLINE_EXCEEDED', outcome: 'unknown' };
    expect(await errorOf(cluster, lock.release({ timeout: 700 }))).toMatchObject(timedOut);
    cluster.heal();
    const calls = Promise.all([concurrent, lock.release({ timeout: 20_000 }), lock[Symbol.asyncDispose]()]);
    expect(await cluster.advanceUntil(calls)).toEqual([true, true, undefined]);
    expect((await other.locks.query()).held).toEqual([]);
  });

  it('lets a later call resolve with false when the lease ends', async () => {
    const { cluster, lock } = await isolatedHolder({ ttl: 5_000 });
    await errorOf(cluster, lock.release({ timeout: 500 }));
    expect(await cluster.advanceUntil(lock.release())).toBe(false);
  });

  it('does not fail a later resign', async () => {
    const { cluster, client } = await startWithClients();
    const term = await client.election('e').campaign({ ttl });
    cluster.isolate(client);
    await errorOf(cluster, term.resign({ timeout: 500 }));
    cluster.heal();
    expect(await cluster.advanceUntil(term.resign())).toBe(true);
  });

  it('does not fail the run whose callback has handled the error', async () => {
    const { cluster, client } = await startWithClients();
    const running = client.mutex('m').run((lock) => {
      cluster.isolate(client);
      return lock.release({ signal: AbortSignal.abort() }).catch(() => 'handled');
    });
    expect(await cluster.advanceUntil(running)).toBe('handled');
  });
});
