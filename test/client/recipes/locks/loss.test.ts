import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { isLockLost, put, QuorateError } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { Bottleneck } from '../../bottleneck.ts';
import { aborted, errorOf, never, startCluster, waitFor } from '../../fixture.ts';

async function start() {
  const cluster = await startCluster();
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => /the lock/.test(message) && warnings.push(message) };
  const client = await cluster.connect('client', { logger });
  return { cluster, client, other: await cluster.connect('other'), warnings };
}

describe('a callback that never returns', () => {
  it.each([
    [{}, 5_000],
    [{ stopTimeout: 1_000 }, 1_000],
  ])('makes locks.request with %j reject %i ms after the loss of its lease', async (options, ms) => {
    const { cluster, client, warnings } = await start();
    let lostAt = 0;
    const leading = client.locks.request('leader', options, (lock) =>
      aborted(lock.signal)
        .then(() => (lostAt = cluster.now))
        .then(never),
    );
    await cluster.advance(500);
    cluster.isolate(client);
    expect(await errorOf(cluster, leading)).toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
    expect(cluster.now - lostAt).toBeCloseTo(ms, -2);
    expect(warnings).toEqual([expect.stringMatching(/^lost the lock "mutex\/leader": .* not renewed in time/)]);
  });

  it('makes locks.request reject as soon as close has given up the lock', async () => {
    const { cluster, client } = await start();
    const errors: unknown[] = [];
    client.locks.request('leader', never).catch((error: unknown) => errors.push(error));
    await cluster.advance(500);
    await cluster.advanceUntil(client.close({ timeout: 1_000 }));
    expect(errors).toMatchObject([{ code: 'GRANT_LOST', outcome: 'unknown' }]);
  });

  it('does not delay close once locks.request has given it up', async () => {
    const { cluster, client, other } = await start();
    client.locks.request('leader', never).catch(() => undefined);
    await cluster.advance(500);
    await other.locks.request('leader', { steal: true }, () => undefined);
    await cluster.advance(6_000);
    const closedAt = cluster.now;
    await cluster.advanceUntil(client.close());
    expect(cluster.now - closedAt).toBeLessThan(1_000);
  });

  it('keeps mutex.run waiting, which logs the overrun', async () => {
    const { cluster, client, warnings } = await start();
    let isSettled = false;
    void client
      .mutex('m')
      .run(never)
      .finally(() => (isSettled = true));
    await cluster.advance(500);
    cluster.isolate(client);
    await cluster.advance(20_000);
    expect([isSettled, warnings.length, warnings[1]]).toEqual([false, 2, expect.stringContaining('still running')]);
  });
});

describe('a lock call that times out before its callback starts', () => {
  it.each([
    [{}, 'notApplied'],
    [{ steal: true }, 'unknown'],
  ])('has, with %j, the outcome %s although its request was sent', async (options, outcome) => {
    const cluster = await startCluster();
    const bottleneck = new Bottleneck(cluster, 1_000);
    const client = await bottleneck.connect('client');
    await client.locks.request('m', () => undefined);
    bottleneck.latencyMs = 200;
    const error = await errorOf(cluster, client.locks.request('m', { timeout: 100, ...options }, never));
    expect(error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome, attempts: 1, timeoutReason: 'unreachable' });
  });
});

describe('a callback that returns after its transaction with releaseOp got no response', () => {
  it('logs that the lock may have been lost, if the lease does not prove the opposite', async () => {
    const { cluster, client, warnings } = await start();
    const running = client.locks.request('m', { releaseOnDisconnect: true, ttl: 60_000 }, async (lock) => {
      cluster.isolate(client);
      await client
        .txn()
        .then(lock.releaseOp())
        .commit({ timeout: 100 })
        .catch(() => undefined);
    });
    expect(await errorOf(cluster, running)).toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
    expect(warnings).toEqual([
      expect.stringMatching(/^may have lost the lock "mutex\/m": the release got no response/),
    ]);
  });
});

describe('a lease that ends under a lock with a lock-delay', () => {
  it.each(['close', 'revoke'])('loses its keys at once on %s, and the lock after the delay', async (ending) => {
    const { cluster, client, other, warnings } = await start();
    const lease = await client.lease.grant({ ttl: 60_000 });
    await client.kv.put('workers/a', 'up', { lease });
    await client.mutex('delayed').acquire({ lease, lockDelay: 1_000 });
    await client.mutex('plain').acquire({ lease });
    const endedAt = cluster.now;
    await cluster.advanceUntil(ending === 'close' ? client.close() : lease.revoke());
    expect(await other.kv.get('workers/a')).toBeNull();
    expect(await other.mutex('plain').tryAcquire()).not.toBeNull();
    await cluster.advanceUntil(other.mutex('delayed').acquire());
    expect(cluster.now - endedAt).toBeGreaterThanOrEqual(1_000);
    expect(cluster.now - endedAt).toBeLessThan(2_000);
    expect(warnings).toEqual([]);
  });
});

describe('isLockLost', () => {
  it('is true for every error that reports the loss of a lock', async () => {
    const { cluster, client, other } = await start();
    const errors: unknown[] = [];
    const record = (error: unknown): number => errors.push(error);
    await other.mutex('taken').acquire();
    const holding = client.locks.request('m', async (lock) => {
      const fenced = client.txn().require(lock).then(put('k', ''));
      const waiting = client.mutex('taken').acquire({ signal: lock.signal });
      await Promise.all([delay(1e6, 0, { signal: lock.signal }).catch(record), waiting.catch(record)]);
      await fenced.commit().catch(record);
    });
    holding.catch(record);
    await cluster.advance(500);
    await other.locks.request('m', { steal: true }, () => undefined);
    await waitFor(cluster, () => errors.length === 4);
    errors.push(new QuorateError('LEASE_LOST'), new QuorateError('LEASE_NOT_FOUND'), new QuorateError('FENCED'));
    expect(errors.map((error) => (error as Error).name)).toContain('AbortError');
    expect(errors.filter((error) => !isLockLost(error))).toEqual([]);
  });

  it('is false for other errors and other aborts', () => {
    const cycle: { cause?: unknown } = new Error('cycle');
    cycle.cause = cycle;
    const others = [AbortSignal.abort().reason, new QuorateError('DEADLINE_EXCEEDED'), cycle, null, 'GRANT_LOST'];
    expect(others.filter(isLockLost)).toEqual([]);
  });
});
