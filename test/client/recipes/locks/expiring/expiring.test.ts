/** Tests locks with `duration` and `owner` on virtual time. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Client, extendLock, type Grant, put, releaseLock } from '../../../../../client/index.ts';
import { type TestCluster, testCluster } from '../../../../../testing/index.ts';
import { advanceExactly, changeAlarm, connectCustom, internalsOf, leaderOf } from '../../../fixture-internals.ts';

const owner = 'checkout-17';
const withCode = (code: string, text = '') => expect.objectContaining({ code, message: expect.stringContaining(text) });
const logger = {
  debug: vi.fn<() => void>(),
  info: vi.fn<() => void>(),
  warn: vi.fn<() => void>(),
  error: vi.fn<() => void>(),
};

let cluster: TestCluster;
let client: Client;
let rival: Client;

beforeEach(async () => {
  logger.warn.mockClear();
  cluster = await testCluster();
  client = await cluster.connect('holder', { logger });
  rival = await cluster.connect('rival');
});
afterEach(() => cluster.close());

const sleep = (ms: number) => new Promise<void>((resolve) => rival.clock.setTimer(resolve, ms));
const resultOf = (work: Promise<unknown>) => cluster.advanceUntil(work.catch((error: unknown) => error));
const isHeld = (name = 'a') => leaderOf(cluster).node.machine.grants.queue(`mutex/${name}`)?.firstHolder !== undefined;

/** Returns how long the rival waits for the lock, and whether `lock` was still valid when the rival got it. */
async function takeOver(lock?: Grant) {
  const from = cluster.now;
  const run = () => ({ ms: cluster.now - from, wasValid: lock !== undefined && !lock.signal.aborted });
  return cluster.advanceUntil(rival.locks.request('a', run), { timeLimit: 30 * 86_400_000 });
}

describe('an expiring lock', () => {
  it.each([200, 1_000, 45_000])(
    'ends %i ms after its grant, at most 100 ms late, and without a warning',
    async (duration) => {
      // The leader is idle, and the replicated clock is some seconds old.
      await cluster.advance(7_300);
      const lock = await client.mutex('a').acquire({ duration });
      expect([lock.state, lock.owner]).toEqual(['held', expect.stringMatching(/^\w{16,}$/)]);
      const { ms, wasValid } = await takeOver(lock);
      expect([ms >= duration - 20, ms <= duration + 100, wasValid]).toEqual([true, true, false]);
      expect([lock.state, lock.remainingMs, lock.signal.reason]).toEqual([
        'lost',
        0,
        withCode('GRANT_LOST', `${duration} ms`),
      ]);
      expect([await lock.release(), logger.warn.mock.calls]).toEqual([false, []]);
    },
  );

  it.each(['close', 'kill'])('outlasts the %s of its client', async (end) => {
    await client.mutex('a').acquire({ duration: 60_000, owner });
    await (end === 'close' ? client.close() : cluster.kill(client));
    await cluster.advance(30_000);
    expect(await extendLock(rival, 'a', { owner, duration: 120_000 })).toBe(true);
    await cluster.advance(100_000);
    expect(await rival.mutex('a').tryAcquire()).toBeNull();
    expect(await releaseLock(rival, 'a', { owner: 'other' })).toBe(false);
    expect(await releaseLock(rival, 'a', { owner })).toBe(true);
    expect([await releaseLock(rival, 'a', { owner }), await extendLock(rival, 'a', { owner, duration: 100 })]).toEqual([
      false,
      false,
    ]);
  });

  it('outlasts a restart of all members, and is late by the outage and at most a second', async () => {
    const lock = await client.mutex('a').acquire({ duration: 30_000 });
    await cluster.advance(9_500);
    for (const member of cluster.members) cluster.kill(member);
    await cluster.advance(90_000);
    expect(lock.state).toBe('lost');
    for (const member of cluster.members) cluster.restart(member);
    while (internalsOf(cluster).findLeader() === undefined) await advanceExactly(cluster, 10);
    const { ms } = await takeOver();
    expect([ms >= 20_400, ms <= 21_600]).toEqual([true, true]);
  });

  it('has a local deadline that is recent and not after that of the cluster, after a wait in the queue', async () => {
    await rival.mutex('a').acquire({ duration: 25_000 });
    const lock = await cluster.advanceUntil(client.mutex('a').acquire({ duration: 2_000, read: ['k'] }));
    expect([lock.remainingMs > 1_900, lock.entry('k')]).toEqual([true, null]);
    expect((await takeOver(lock)).wasValid).toBe(false);
  });

  it('is lost at once after a suspend, which only the wall clock shows', async () => {
    let aheadMs = 0;
    const sleeper = await connectCustom(cluster, 'sleeper', { aheadMs: () => aheadMs });
    const lock = await cluster.advanceUntil(sleeper.mutex('a').acquire({ duration: 30_000 }));
    aheadMs = 31_000;
    expect(() => lock.assertHeld()).toThrow(withCode('GRANT_LOST', '30000 ms'));
    expect([lock.signal.aborted, isHeld()]).toEqual([true, true]);
    await cluster.advanceUntil(sleeper.close());
  });

  it('fences transactions, and can be released in one', async () => {
    const first = await client.mutex('a').acquire({ duration: 1_000 });
    await client.txn().require(first).then(put('k', '1'), first.releaseOp()).commit();
    const second = await client.mutex('a').acquire({ duration: 1_000 });
    expect([first.state, second.token > first.token]).toEqual(['released', true]);
    await cluster.advance(1_100);
    await expect(client.txn().require(second).then(put('k', '2')).commit()).rejects.toEqual(withCode('GRANT_LOST'));
  });

  it('is refused to its own owner, and queues other owners of the same object', async () => {
    const mutex = client.mutex('a');
    await mutex.acquire({ duration: 5_000, owner });
    expect(await mutex.tryAcquire({ duration: 5_000, owner })).toBeNull();
    expect(await rival.mutex('a').tryAcquire({ duration: 5_000, owner })).toBeNull();
    await expect(mutex.acquire({ duration: 5_000, owner })).rejects.toEqual(withCode('GRANT_OWNED', owner));
    expect(await resultOf(mutex.acquire({ duration: 5_000, owner: 'next' }))).toMatchObject({ owner: 'next' });
  });

  it('is listed with its owner and remaining time', async () => {
    await client.multiLock(['a', 'b']).acquire({ duration: 5_000, owner });
    void rival
      .mutex('a')
      .acquire({ duration: 700, owner: 'next' })
      .catch(() => undefined);
    await advanceExactly(cluster, 1_600);
    const { held, pending } = await rival.locks.query({ name: 'a' });
    // The duration starts a little after the grant, so that it never ends early.
    expect(held).toMatchObject([{ owner, remainingMs: expect.closeTo(3_450, -2) }]);
    expect(pending).toEqual([{ name: 'a', mode: 'exclusive', clientId: 'rival', owner: 'next' }]);
    expect([await releaseLock(rival, 'b', { owner }), isHeld('b')]).toEqual([true, false]);
  });

  it('ends by a steal', async () => {
    const lock = await client.mutex('a').acquire({ duration: 60_000, owner });
    await rival.locks.request('a', { steal: true }, () => undefined);
    await cluster.advance(500);
    expect([lock.signal.aborted, await extendLock(client, 'a', { owner, duration: 100 })]).toEqual([true, false]);
  });

  it('works on a full store', async () => {
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    await client.mutex('a').acquire({ duration: 500, owner });
    expect(await extendLock(client, 'a', { owner, duration: 500 })).toBe(true);
    expect((await takeOver()).ms).toBeLessThan(600);
  });

  it('rejects `run` if the callback outlasts it', async () => {
    const run = (ms: number) =>
      resultOf(client.mutex('a').run(() => sleep(ms).then(() => 'done'), { duration: 4_000, progressTimeout: 9_000 }));
    expect([await run(3_000), isHeld()]).toEqual(['done', false]);
    expect(await run(5_000)).toEqual(withCode('GRANT_LOST', '4000 ms'));
  });
});

describe('the handle', () => {
  it('follows an extension and a release by its own client', async () => {
    const lock = await client.multiLock(['a', 'b']).acquire({ duration: 1_000 });
    await extendLock(client, 'b', { owner: lock.owner, duration: 60_000 });
    await cluster.advance(30_000);
    expect(lock.state).toBe('held');
    const releasing = releaseLock(client, 'a', { owner: lock.owner });
    expect([lock.signal.aborted, await releasing]).toEqual([true, true]);
  });

  it('takes the shorter deadline while two extensions are in flight', async () => {
    const lock = await client.mutex('a').acquire({ duration: 30_000, owner });
    const extensions = [90_000, 1_000].map((duration) => extendLock(client, 'a', { owner, duration }));
    expect(lock.remainingMs).toBeLessThan(1_000);
    await Promise.all(extensions);
    expect((await takeOver(lock)).wasValid).toBe(false);
  });

  it('follows extensions that always overlap', async () => {
    const lock = await client.mutex('a').acquire({ duration: 100, owner });
    const extend = () => extendLock(client, 'a', { owner, duration: 100 });
    const endAt = cluster.now + 150;
    const keepExtending = async () => {
      while (cluster.now < endAt) await extend();
    };
    await cluster.advanceUntil(
      Promise.all([keepExtending(), sleep(1).then(keepExtending), sleep(2).then(keepExtending)]),
    );
    expect(lock.state).toBe('held');
  });

  it.each([
    ['a release', () => releaseLock(client, 'b', { owner })],
    ['a shorter extension', () => extendLock(client, 'b', { owner, duration: 50 })],
  ])('allows for %s that its client has sent before the grant arrived', async (_, change) => {
    const acquiring = client.multiLock(['a', 'b']).tryAcquire({ duration: 30_000, owner });
    await advanceExactly(cluster, 0.1);
    const changing = change();
    const lock = await cluster.advanceUntil(acquiring);
    const { remainingMs } = lock ?? expect.unreachable();
    expect(await changing).toBe(true);
    expect((await takeOver()).ms).toBeGreaterThan(remainingMs - 20);
  });

  it('reports a release by another client', async () => {
    const lock = await client.mutex('a').acquire({ duration: 30_000, owner });
    await releaseLock(rival, 'a', { owner });
    await cluster.advance(200);
    expect([lock.state, logger.warn.mock.calls]).toEqual(['lost', []]);
  });

  it('releases a lock that another client has extended beyond the local deadline', async () => {
    const lock = await client.mutex('a').acquire({ duration: 1_000, owner });
    await extendLock(rival, 'a', { owner, duration: 60_000 });
    await cluster.advance(5_000);
    expect([lock.state, await lock.release(), isHeld()]).toEqual(['lost', true, false]);
  });

  it.each(['returns', 'throws'])('releases such a lock when the callback of `run` %s', async (end) => {
    const body = async () => {
      await extendLock(rival, 'a', { owner, duration: 600_000 });
      await sleep(5_000);
      expect(isHeld()).toBe(true);
      if (end === 'throws') throw new Error('declined');
    };
    const error = await resultOf(client.mutex('a').run(body, { duration: 1_000, owner }));
    expect([error, isHeld()]).toEqual([end === 'throws' ? new Error('declined') : withCode('GRANT_LOST'), false]);
  });

  it.each([0, 5_000])('releases such a lock after an outage that begins %i ms after the grant', async (ms) => {
    const lock = await client.mutex('a').acquire({ duration: 3_000, owner });
    await extendLock(rival, 'a', { owner, duration: 600_000 });
    await cluster.advance(ms);
    void sleep(90_000).then(cluster.isolate(client));
    await resultOf(lock.release({ timeout: 1_000 }));
    expect((await takeOver()).ms).toBeLessThan(150_000);
  });

  it('sends no release at its deadline or when its client closes', async () => {
    await client.mutex('a').acquire({ duration: 1_000, owner });
    await extendLock(rival, 'a', { owner, duration: 60_000 });
    await cluster.advance(5_000);
    await client.close();
    expect(isHeld()).toBe(true);
  });

  it('lets `run` succeed if its callback calls releaseLock', async () => {
    const body = async (lock: Grant) => [await releaseLock(client, 'b', { owner }), lock.state, isHeld()];
    expect(await client.multiLock(['a', 'b']).run(body, { duration: 60_000, owner })).toEqual([
      true,
      'released',
      false,
    ]);
  });

  it('makes `run` fail if other code calls releaseLock', async () => {
    const running = client.mutex('a').run(() => sleep(2_000), { duration: 60_000, owner });
    await cluster.advance(1_000);
    expect(await releaseLock(client, 'a', { owner })).toBe(true);
    expect(await resultOf(running)).toEqual(withCode('GRANT_LOST', 'releaseLock'));
  });

  it('makes `run` fail if the releaseLock of its callback finds only a later lock of the owner', async () => {
    const body = async () => {
      await releaseLock(rival, 'a', { owner });
      await rival.mutex('a').acquire({ duration: 5_000, owner });
      expect(await releaseLock(client, 'a', { owner })).toBe(true);
    };
    const error = await resultOf(client.mutex('a').run(body, { duration: 60_000, owner }));
    expect([error, isHeld()]).toEqual([withCode('GRANT_LOST'), false]);
  });
});

describe('mutex.attach', () => {
  const attach = async (duration: number, name = 'a') =>
    (await client.mutex(name).attach({ owner, duration })) ?? expect.unreachable();

  it('returns a handle that fences writes and releases the lock of another client', async () => {
    const first = await rival.mutex('a').acquire({ duration: 1_000, owner });
    const lock = await attach(60_000);
    await cluster.advance(30_000);
    expect([lock.token, lock.owner, lock.state]).toEqual([first.token, owner, 'held']);
    expect((await client.txn().require(lock).then(put('k', '1')).commit()).ok).toBe(true);
    expect([await lock.release(), isHeld()]).toEqual([true, false]);
  });

  it('returns a handle that ends before the lock does', async () => {
    await rival.mutex('a').acquire({ duration: 60_000, owner });
    const { ms, wasValid } = await takeOver(await attach(2_000));
    expect([ms < 2_100, wasValid]).toEqual([true, false]);
  });

  it('returns a handle that is fenced after a release by another client, and spares the next lock', async () => {
    const first = await rival.mutex('a').acquire({ duration: 60_000, owner });
    const lock = await attach(60_000);
    await first.release();
    await rival.mutex('a').acquire({ duration: 60_000, owner });
    await expect(client.txn().require(lock).then(put('k', '1')).commit()).rejects.toEqual(withCode('FENCED'));
    expect([lock.state, await lock.release(), isHeld()]).toEqual(['lost', false, true]);
  });

  it('protects the lock from the withdrawal of the request that has acquired it', async () => {
    const first = await cluster.connect('first');
    cluster.dropNextReply(first, { isolateFor: 5_000 });
    const trying = first.mutex('a').tryAcquire({ duration: 60_000, owner, timeout: 1_000 });
    expect(await resultOf(trying)).toEqual(withCode('DEADLINE_EXCEEDED'));
    const lock = await attach(60_000);
    await cluster.advance(30_000);
    expect([lock.state, isHeld()]).toEqual(['held', true]);
  });

  it('returns no handle if its duration is below a round trip', async () => {
    await rival.mutex('a').acquire({ duration: 60_000, owner });
    expect(await resultOf(client.mutex('a').attach({ owner, duration: 1 }))).toBeOneOf([null, withCode('GRANT_LOST')]);
  });

  it('returns null and changes nothing unless the owner holds all names', async () => {
    await rival.mutex('a').acquire({ duration: 1_000, owner });
    await rival.mutex('other owner').acquire({ duration: 1_000 });
    await rival.mutex('renewed').acquire();
    for (const names of [['free'], ['other owner'], ['renewed'], ['a', 'free']])
      expect(await client.multiLock(names).attach({ owner, duration: 60_000 })).toBeNull();
    expect((await takeOver()).ms).toBeLessThan(1_100);
  });

  it('returns the valid handle of its client, or else a new one', async () => {
    const first = await client.mutex('a').acquire({ duration: 1_000, owner });
    expect([(await attach(2_000)) === first, first.remainingMs > 1_900]).toEqual([true, true]);
    await extendLock(rival, 'a', { owner, duration: 60_000 });
    await cluster.advance(5_000);
    const second = await attach(60_000);
    await releaseLock(rival, 'a', { owner });
    expect([first.state, second.state]).toEqual(['lost', 'held']);
    await cluster.advance(200);
    expect(second.state).toBe('lost');
  });

  it('returns a handle that follows the extensions of every name of a multiLock', async () => {
    await rival.multiLock(['a', 'b']).acquire({ duration: 60_000, owner });
    const lock = await attach(60_000);
    await extendLock(client, 'b', { owner, duration: 1_000 });
    expect(lock.remainingMs).toBeLessThan(1_000);
  });
});

describe('a request for an expiring lock', () => {
  it.each(['dies', 'times out'])('leaves the queue when its client %s', async (end) => {
    await rival.mutex('a').acquire({ duration: 30_000 });
    client
      .mutex('a')
      .acquire({ duration: 600_000, timeout: 5_000 })
      .catch(() => undefined);
    await cluster.advance(1_000);
    if (end === 'dies') cluster.kill(client);
    expect((await takeOver()).ms).toBeLessThan(30_000);
  });

  it('blocks the lock for at most 10 s if it is granted after its client has died', async () => {
    const first = await rival.mutex('a').acquire({ duration: 600_000 });
    client
      .mutex('a')
      .acquire({ duration: 600_000 })
      .catch(() => undefined);
    await cluster.advance(1_000);
    cluster.kill(client);
    await first.release();
    expect([isHeld(), (await takeOver()).ms <= 10_100]).toEqual([true, true]);
  });

  it.each([0, 1, 2, 4, 8, 30_000])('gets its whole duration if the holder releases after %i ms', async (ms) => {
    const first = await rival.mutex('a').acquire({ duration: 600_000 });
    void sleep(ms).then(() => first.release());
    const lock = await cluster.advanceUntil(client.mutex('a').acquire({ duration: 15_000 }));
    expect([lock.remainingMs > 14_500, (await takeOver(lock)).ms > 14_900]).toEqual([true, true]);
  });

  it('keeps its place in the call order with waitForOwnLocks', async () => {
    const ordered = await cluster.connect('ordered', { waitForOwnLocks: true });
    await rival.mutex('a').acquire({ duration: 1_000 });
    const started: number[] = [];
    const run = (duration: number) => ordered.mutex('a').run(() => started.push(duration), { duration });
    await cluster.advanceUntil(Promise.all([60_000, 5_000, 30_000].map(run)));
    expect(started).toEqual([60_000, 5_000, 30_000]);
  });

  it.each([3_000, 15_000, 45_000])('gets a valid lock if its reply is lost for %i ms', async (isolateFor) => {
    for (const method of ['tryAcquire', 'acquire'] as const) {
      await client.mutex('warm').run(() => undefined);
      cluster.dropNextReply(client, { isolateFor });
      const lock = await cluster.advanceUntil<Grant | null>(client.mutex('a')[method]({ duration: 20_000, owner }));
      expect(lock?.remainingMs).toBeGreaterThan(9_000);
      expect((await takeOver(lock ?? undefined)).wasValid).toBe(false);
    }
  });

  it('does not block its own owner if it was granted while its lease was lost', async () => {
    await rival.mutex('a').acquire({ duration: 3_000 });
    const acquiring = client.mutex('a').acquire({ duration: 600_000, owner });
    await cluster.advance(1_000);
    void sleep(90_000).then(cluster.isolate(client));
    expect(await resultOf(acquiring)).toMatchObject({ owner, state: 'held' });
  });

  it('is released if its call fails after the cluster has granted it', async () => {
    cluster.dropNextReply(client, { isolateFor: 3_000 });
    const trying = client.mutex('a').tryAcquire({ duration: 600_000, timeout: 1_000 });
    expect([await resultOf(trying), isHeld()]).toEqual([withCode('DEADLINE_EXCEEDED'), true]);
    expect((await takeOver()).ms).toBeLessThan(10_000);
  });

  it('is released after a long outage', async () => {
    cluster.dropNextReply(client, { isolateFor: 120_000 });
    const trying = client.mutex('a').tryAcquire({ duration: 600_000, timeout: 1_000 });
    expect([await resultOf(trying), isHeld()]).toEqual([withCode('DEADLINE_EXCEEDED'), true]);
    expect((await takeOver()).ms).toBeLessThan(180_000);
  });

  it.each([0, 1, 2, 4, 8])('is released if its client closes %d ms into the handover', async (ms) => {
    const first = await rival.mutex('a').acquire({ duration: 600_000 });
    const calls = [client.mutex('a').acquire({ duration: 600_000 })];
    await cluster.advance(100);
    calls.push(client.mutex('b').acquire({ duration: 600_000 }));
    const results = Promise.allSettled([...calls, first.release()]);
    await advanceExactly(cluster, ms);
    await cluster.advanceUntil(client.close());
    const [a, b] = await cluster.advanceUntil(results);
    await cluster.advance(100);
    expect([isHeld('a'), isHeld('b')]).toEqual([a?.status === 'fulfilled', b?.status === 'fulfilled']);
  });

  it('does not shorten the next lock of its owner if its own grant has expired on the way', async () => {
    cluster.dropNextReply(client, { isolateFor: 3_000 });
    const trying = client.mutex('a').tryAcquire({ duration: 500, owner });
    await advanceExactly(cluster, 1_000);
    await rival.mutex('a').acquire({ duration: 60_000, owner });
    expect(await resultOf(trying)).toBeNull();
    expect((await takeOver()).ms).toBeGreaterThan(50_000);
  });

  it('does not undo an extension that has overtaken its grant', async () => {
    cluster.dropNextReply(client, { isolateFor: 3_000 });
    const trying = client.mutex('a').tryAcquire({ duration: 4_000, owner });
    await advanceExactly(cluster, 1_000);
    expect(await extendLock(rival, 'a', { owner, duration: 60_000 })).toBe(true);
    expect(await resultOf(trying)).toMatchObject({ state: 'held' });
    expect((await takeOver()).ms).toBeGreaterThan(50_000);
  });

  it.each([false, true])(
    'fails if its duration is below a round trip (waitForOwnLocks: %s)',
    async (waitForOwnLocks) => {
      const hasty = await cluster.connect('hasty', { waitForOwnLocks });
      expect(await resultOf(hasty.mutex('a').tryAcquire({ duration: 0.5 }))).toEqual(withCode('GRANT_LOST', '1 ms'));
    },
  );
});

describe('the options', () => {
  const duration = { duration: 1_000 } as object;
  const body = () => undefined;

  it.each<[string, () => unknown]>([
    ['ttl', () => client.mutex('a').acquire({ ...duration, ttl: 5_000 })],
    ['lease', async () => client.mutex('a').acquire({ ...duration, lease: await client.lease.grant({ ttl: 5_000 }) })],
    ['outageGrace', () => client.mutex('a').tryAcquire({ ...duration, outageGrace: 5_000 })],
    ['releaseOnDisconnect', () => client.mutex('a').run(body, { ...duration, releaseOnDisconnect: true })],
    ['keepFor', () => client.mutex('a', { keepFor: 100 }).acquire(duration)],
    ['campaign', () => client.election('a').campaign(duration)],
    ['once', () => client.once('a', body, duration)],
    ['604800000', () => client.mutex('a').acquire({ duration: Infinity })],
    ['604800000', () => extendLock(client, 'a', { owner, duration: 0 })],
    ['owner must', () => client.mutex('a').acquire({ ...duration, owner: '' })],
    ['owner must', () => releaseLock(client, 'a', { owner: undefined })],
    ['"owner" needs "duration"', () => client.mutex('a').acquire({ owner })],
    ['"owner" needs "duration"', () => client.mutex('a').tryRun(body, { owner })],
    ['duration must', () => client.mutex('a').run(body, { duration: null } as object)],
    ['duration must', () => client.mutex('a').attach({ owner } as never)],
    ['owner must', () => client.mutex('a').attach({ owner: undefined, duration: 1_000 })],
    ['"duration"', () => client.mutex('a', duration)],
    ['"duration"', () => client.locks.request('a', duration, body)],
    ['"duration"', () => client.rwLock('a').write(duration)],
    ['"duration"', () => client.semaphore('a', { permits: 1 }).run(body, duration)],
    ['"duration"', () => client.election('a').lead(body, duration)],
    ['takes a client', () => releaseLock('a' as never, 'a', { owner })],
  ])('are rejected with a message about %s', async (text, call) => {
    await expect((async () => call())()).rejects.toEqual(withCode('INVALID_ARGUMENT', text));
    expect(leaderOf(cluster).node.machine.grants.size).toBe(0);
  });

  it('have a limit on the length of the owner', async () => {
    const acquiring = client.mutex('a').acquire({ duration: 1_000, owner: 'x'.repeat(129) });
    await expect(acquiring).rejects.toEqual(withCode('INVALID_GRANT', 'an owner of 129 bytes, at most 128'));
  });
});
