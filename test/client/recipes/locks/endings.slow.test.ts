/** Tests the ways in which a lock can end, beyond the rules that `contract.slow.test.ts` checks for every recipe. */
import { CoordinationDefinition } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { describe, expect, it } from 'vitest';
import { type Client, cmp, type Grant, type Lease, put } from '../../../../client/index.ts';
import { aborted, errorOf, never, OUTAGE_MS, startWithClients, waitFor } from '../../fixture.ts';

const lockDelay = 20_000;
const ignore = (): void => undefined;

function force({ admin }: Client, { guards: [guard], token }: Pick<Grant, 'guards' | 'token'>): Promise<unknown> {
  const { name } = guard as { readonly name: Buffer };
  return admin.rpc.write(CoordinationDefinition, 'force', { name, token: BigInt(token) });
}

type Scene = Awaited<ReturnType<typeof startWithClients>> & { readonly lease: Lease; readonly lock: Grant };

it('a lock that was removed before its holder noticed resolves its release with false', async () => {
  const { cluster, client, other } = await startWithClients();
  const lock = await client.mutex('m').acquire();
  cluster.pause(client);
  await force(other, lock);
  const releasing = lock.release();
  cluster.resume(client);
  expect(await cluster.advanceUntil(releasing)).toBe(false);
});

it('a callback that outlives its term blocks the next lead call', async () => {
  const { cluster, client, other } = await startWithClients();
  const election = client.election('e');
  const leading = election.lead((term) => force(other, term).then(never), { stopTimeout: 100 });
  expect(await errorOf(cluster, leading)).toMatchObject({ code: 'TERM_OVERRUN' });
  const next = election.lead(() => 'elected').catch((error: unknown) => error);
  expect(await cluster.advanceUntil(next)).toMatchObject({ code: 'GRANT_OWNED' });
});

describe('an unreleased lock with a lockDelay', () => {
  const endings: Record<string, (scene: Scene) => Promise<unknown>> = {
    'client.close': ({ client }) => client.close(),
    'lease.revoke': ({ lease }) => lease.revoke(),
    'a revocation by another client': ({ other, lease }) => other.lease.revoke(lease.id),
    'two revocations by ID': ({ client, lease }) =>
      client.lease.revoke(lease.id).then(() => client.lease.revoke(lease.id)),
    'a failed handover and client.close': ({ client, lock }) => lock.handOver('absent', {}).catch(() => client.close()),
    'an unknown outcome of releaseOp': ({ cluster, client, lock }) => {
      cluster.dropNextReply(client, { isolateFor: 500 });
      return errorOf(cluster, client.txn().if(cmp('k').exists()).then(lock.releaseOp()).commit({ timeout: 200 }));
    },
  };

  it.each(Object.entries(endings))('stays unavailable for the delay after %s', async (_, end) => {
    const scene = await startWithClients();
    const { cluster, client, other } = scene;
    const lease = await client.lease.grant({ ttl: 5_000 });
    const lock = await client.mutex('m').acquire({ lease, lockDelay });
    const lostAt = aborted(lock.signal).then(() => cluster.now);
    await cluster.advance(200);
    await end({ ...scene, lease, lock });
    await cluster.advanceUntil(other.mutex('m').acquire());
    expect(cluster.now - (await lostAt)).toBeGreaterThanOrEqual(lockDelay);
  });

  it.each(['close', 'giveUp'])('frees the keys and other locks of a closed client or lost lease: %s', async (end) => {
    const { cluster, client, other } = await startWithClients();
    const lease = await client.lease.grant({ ttl: 60_000 });
    await client.mutex('m').acquire({ lease, lockDelay });
    await client.mutex('plain').acquire({ lease });
    await client.kv.put('k', 'v', { lease });
    void (end === 'close' ? client.close() : lease.giveUp());
    await cluster.advance(1_000);
    expect(await other.kv.get('k')).toBeNull();
    expect(await other.mutex('plain').tryAcquire()).not.toBeNull();
    expect(await other.mutex('m').tryAcquire()).toBeNull();
  });

  it('is not granted without its delay if its lease is revoked by ID during the acquire', async () => {
    const { client } = await startWithClients();
    const lease = await client.lease.grant({ ttl: 5_000 });
    const acquiring = client
      .mutex('m')
      .acquire({ lease, lockDelay })
      .catch((error: unknown) => error);
    await new Promise<void>((resolve) => client.clock.defer(resolve));
    await client.lease.revoke(lease.id);
    expect(await acquiring).toMatchObject({ code: 'LEASE_LOST' });
  });

  it('stays unavailable for the delay after client.close with releaseOnDisconnect', async () => {
    const { cluster, client, other } = await startWithClients();
    await cluster.advanceUntil(client.mutex('m').acquire({ lockDelay, ttl: 5_000, releaseOnDisconnect: true }));
    await client.close();
    const closedAt = cluster.now;
    await cluster.advanceUntil(other.mutex('m').acquire());
    expect(cluster.now - closedAt).toBeGreaterThanOrEqual(lockDelay);
  });

  it('does not keep the keys and other locks of a revoked lease', async () => {
    const { client, other } = await startWithClients();
    const lease = await client.lease.grant({ ttl: 5_000 });
    await client.mutex('m').acquire({ lease, lockDelay });
    await client.mutex('plain').acquire({ lease });
    await client.kv.put('k', 'v', { lease });
    await lease.revoke();
    expect(await other.kv.get('k')).toBeNull();
    expect(await other.mutex('plain').tryAcquire()).not.toBeNull();
    expect(await other.mutex('m').tryAcquire()).toBeNull();
  });

  it('does not keep the plain locks, idle cached locks, waiters and keys of a closed client', async () => {
    const { cluster, client, other } = await startWithClients();
    const reused = client.mutex('reused', { keepFor: 5_000 });
    await reused.run(ignore, { lockDelay });
    await reused.acquire({ lockDelay });
    await client.mutex('idle', { keepFor: 5_000 }).run(ignore, { lockDelay });
    await client.mutex('plain').acquire();
    await client.barrier('b').enter({ count: 1 });
    const busy = await other.mutex('busy').acquire();
    client
      .mutex('outer')
      .run(() => client.mutex('busy').run(never, { lockDelay }))
      .catch(ignore);
    await cluster.advance(200);
    await cluster.advanceUntil(client.close({ timeout: 500 }));
    await busy.release();
    for (const name of ['idle', 'plain', 'busy']) expect(await other.mutex(name).tryAcquire(), name).not.toBeNull();
    expect(await other.mutex('reused').tryAcquire()).toBeNull();
    expect((await other.kv.list({ prefix: '' })).entries.filter(({ lease }) => lease !== undefined)).toEqual([]);
  });
});

describe('a steal that waits for the lockDelay of the evicted holder', () => {
  it.each(['DEADLINE_EXCEEDED', 'CLOSED', 'LEASE_LOST'])('does not report %s as notApplied', async (code) => {
    const { cluster, client, other } = await startWithClients();
    const evicted = await other.mutex('m').acquire({ lockDelay });
    const lease = await client.lease.grant({ ttl: 5_000 });
    const stealing = client.locks.request('m', { steal: true, timeout: 1_000, lease }, ignore);
    await cluster.advanceUntil(aborted(evicted.signal));
    if (code === 'CLOSED') void client.close();
    if (code === 'LEASE_LOST') lease.revoke().catch(ignore);
    expect(await errorOf(cluster, stealing)).toMatchObject({ code, outcome: 'unknown' });
  });
});

describe('a lost lease', () => {
  it('frees its locks after a long outage, even if the application has supplied it', async () => {
    const { cluster, client } = await startWithClients();
    await client.mutex('m').acquire({ lease: await client.lease.grant({ ttl: 30_000 }) });
    await cluster.members[0]?.crash();
    await cluster.advance(OUTAGE_MS);
    await cluster.recover();
    expect((await cluster.advanceUntil(client.mutex('m').acquire(), { timeLimit: 5_000 })).state).toBe('held');
  });

  it('names client.close or the grace period of releaseOnDisconnect as the cause', async () => {
    const { cluster, client, other } = await startWithClients();
    const closed = await other.mutex('a').acquire();
    await other.close();
    const bound = await cluster.advanceUntil(client.mutex('b').acquire({ releaseOnDisconnect: true }));
    await cluster.members[0]?.crash();
    await cluster.advanceUntil(aborted(bound.signal));
    expect(() => closed.signal.throwIfAborted()).toThrow('the client was closed');
    expect(() => bound.signal.throwIfAborted()).toThrow('grace period of releaseOnDisconnect');
    expect([closed.wasRemoved, bound.wasRemoved]).toEqual([false, false]);
  });
});

describe('mutex.run whose callback catches FENCED', () => {
  it.each(['require', 'releaseOp'])('rejects after a fenced %s, even if the release gets no response', async (way) => {
    const { cluster, client, other } = await startWithClients();
    const running = client.mutex('m').run(async (lock) => {
      await force(other, lock);
      const txn = way === 'require' ? client.txn().require(lock) : client.txn().then(lock.releaseOp());
      await txn.commit().catch(ignore);
      cluster.isolate(client);
    });
    expect(await errorOf(cluster, running)).toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
  });

  it.each([
    ['own', 'GRANT_LOST'],
    ['second', 'resolved'],
  ])('with keepFor and two guards, of which the %s lock is gone, ends as %s', async (gone, expected) => {
    const { client, other } = await startWithClients();
    const second = await client.mutex('second').acquire();
    const running = client.mutex('m', { keepFor: 5_000 }).run(async (lock) => {
      await force(other, gone === 'own' ? lock : second);
      await client.txn().require(lock, second).then(put('k', 'v')).commit().catch(ignore);
      return 'resolved';
    });
    expect(await running.catch(({ code }) => code)).toBe(expected);
  });
});

describe('a lock that fences a transaction in another cluster', () => {
  it.each(['require', 'releaseOp'])('stays held after a fenced %s, and can be released', async (way) => {
    const { client, other } = await startWithClients();
    const { client: foreign } = await startWithClients();
    const lock = await client.mutex('m').acquire();
    const txn = way === 'require' ? foreign.txn().require(lock) : foreign.txn().then(lock.releaseOp());
    await expect(txn.commit()).rejects.toMatchObject({ code: 'FENCED' });
    const wasHeld = await lock.release();
    expect(await other.mutex('m').tryAcquire()).not.toBeNull();
    expect(wasHeld).toBe(true);
  });
});

describe('mutex.run whose release gets no response', () => {
  it.each([0, 7_000])(
    'succeeds if only its own release ended the lock, with an outage of %i ms',
    async (isolateFor) => {
      const { cluster, client, sleep } = await startWithClients();
      const running = client.mutex('m').run(async () => {
        await sleep(500);
        cluster.dropNextReply(client, { isolateFor });
        return 'done';
      });
      expect(await cluster.advanceUntil(running)).toBe('done');
    },
  );

  it('rejects if a member without a quorum reports the loss meanwhile', async () => {
    const { cluster, client, other, sleep } = await startWithClients({ members: 3 });
    const running = client.mutex('m').run(
      async (lock) => {
        await sleep(500);
        cluster.pause(client);
        await force(other, lock);
        for (const member of cluster.members) if (member !== cluster.leader) cluster.pause(member);
        void sleep(10).then(() => cluster.resume(client));
      },
      { ttl: 30_000 },
    );
    expect(await errorOf(cluster, running)).toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
  });
});

describe('client.once before the start of its function', () => {
  it('queues again after a loss', async () => {
    const { cluster, client, other } = await startWithClients();
    const failing = Promise.withResolvers<void>();
    void other.once('k', () => failing.promise).catch(() => undefined);
    await cluster.advance(100);
    const result = client.once('k', ({ state }) => state);
    await cluster.advance(100);
    cluster.pause(client);
    failing.reject(new Error('the first run fails'));
    await cluster.advance(15_000);
    await cluster.recover();
    expect(await cluster.advanceUntil(result)).toBe('held');
  });

  it('rejects as notApplied when the client closes', async () => {
    const { cluster, client, sleep } = await startWithClients();
    await new Promise((started) => void client.mutex('m').run((lock) => (started(lock), sleep(1_000))));
    // The lease of the lock arrives together with the grant.
    const grant = client.lease.grant.bind(client.lease);
    client.lease.grant = (...args) => grant(...args).finally(() => void client.close());
    expect(await errorOf(cluster, client.once('k', never, { lockTtl: 5_000 }))).toMatchObject({
      code: 'CLOSED',
      outcome: 'notApplied',
    });
  });
});

describe('a closing client', () => {
  it('lets a running callback continue its wait for a lock, and rejects the other waiters', async () => {
    const { cluster, client, other } = await startWithClients();
    const busy = await other.mutex('busy').acquire();
    const outside = client
      .mutex('busy')
      .acquire()
      .catch((error: unknown) => error);
    const nested = client.mutex('outer').run(() => client.mutex('busy').run(() => 'ran'));
    await cluster.advance(200);
    void client.close();
    expect(await outside).toMatchObject({ code: 'CLOSED', outcome: 'notApplied' });
    await busy.release();
    expect(await nested).toBe('ran');
  });

  it('rejects the calls in the queue of a mutex at once, except those of a running callback', async () => {
    const { cluster, sleep } = await startWithClients();
    const client = await cluster.connect('own', { namespace: 'app/', waitForOwnLocks: true });
    const mutex = client.mutex('m', { keepFor: 1 });
    void mutex.run(() => sleep(2_000));
    const outside = mutex.acquire().catch((error: unknown) => error);
    const nested = client.mutex('outer').run(() => mutex.run(() => 'ran'));
    await cluster.advance(200);
    void client.close();
    expect(await cluster.advanceUntil(outside, { timeLimit: 1 })).toMatchObject({
      code: 'CLOSED',
      outcome: 'notApplied',
    });
    expect(await cluster.advanceUntil(nested)).toBe('ran');
  });

  it('hands back a job whose validation was still running', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const validate = (value: unknown) => sleep(500).then(() => ({ value }));
    const options = { value: { '~standard': { version: 1, vendor: 'test', validate } } } as const;
    const runs: string[] = [];
    await cluster.advanceUntil(other.queue('q', options).add(1));
    void client.queue('q', options).process(() => runs.push('closing client'));
    await cluster.advance(250);
    await cluster.advanceUntil(client.close());
    void other.queue('q', options).process(({ attempt }) => runs.push(`attempt ${attempt}`));
    await waitFor(cluster, () => runs.length > 0);
    expect(runs).toEqual(['attempt 1']);
  });
});

describe('a call that is stopped just before its callback', () => {
  it('frees its lock without the lockDelay if the client closes', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.mutex('lease').run(ignore, { lockDelay });
    const call = client.locks.request('m', { lockDelay }, never).catch((error: unknown) => error);
    // Both grants arrive in one frame.
    void (await client.mutex('beside').acquire({ lockDelay })).release();
    await cluster.advanceUntil(client.close());
    expect(await call).toMatchObject({ code: 'CLOSED', outcome: 'notApplied' });
    expect(await other.mutex('m').tryAcquire()).not.toBeNull();
  });

  it('rejects as notApplied if its signal aborts while the acquire request is in flight', async () => {
    const { cluster, client } = await startWithClients();
    await client.mutex('m').run(ignore);
    cluster.isolate(client);
    const stop = new AbortController();
    const call = client.mutex('m').run(ignore, { signal: stop.signal });
    await cluster.advance(10);
    stop.abort();
    expect(await errorOf(cluster, call)).toMatchObject({ code: 'CANCELED', outcome: 'notApplied' });
  });
});
