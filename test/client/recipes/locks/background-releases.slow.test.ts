/** Tests the option `waitForRelease: false` on virtual time. */
import { describe, expect, it, vi } from 'vitest';
import { type Client, type LockCallback, put, type RunOptions } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { BACKGROUND_RELEASES_MAX } from '../../../../client/recipes/locks/background-releases.ts';
import { errorOf, startCluster, waitFor } from '../../fixture.ts';

type Run = (client: Client, body: LockCallback<unknown>, options: RunOptions) => Promise<unknown>;

const NO_WAIT = { waitForRelease: false };
const noop = (): void => undefined;
const request: Run = (client, body, options) => client.locks.request('a', options, body);
const isFree = (client: Client) => client.locks.request('a', { ifAvailable: true }, (lock) => lock !== null);

async function start(members: 1 | 3 = 1, options = {}) {
  const cluster = await startCluster({ members });
  const warnings: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (message: string) => /lock|release/i.test(message) && warnings.push(message),
  };
  const client = await cluster.connect('client', { logger, ...options });
  const other = await cluster.connect('other');
  /** Returns how many virtual ms the call takes after its callback has ended. */
  const waitAfter = (body: LockCallback<unknown>, options: RunOptions = {}, run = request): Promise<number> => {
    let endedAt = NaN;
    const timed: LockCallback<void> = async (lock) => {
      await body(lock);
      endedAt = cluster.now;
    };
    return cluster.advanceUntil(run(client, timed, { ...NO_WAIT, ...options }).then(() => cluster.now - endedAt));
  };
  const isolate = () => cluster.isolate(client);
  return { cluster, client, other, warnings, waitAfter, isolate, sleep: cluster.processOf(other).sleep };
}

describe.each<[string, Run]>([
  ['locks.request', request],
  ['mutex.run', (client, body, options) => client.mutex('a').run(body, options)],
  ['mutex.tryRun', (client, body, options) => client.mutex('a').tryRun(body, options)],
  ['multiLock.run', (client, body, options) => client.multiLock(['a', 'b']).run(body, options)],
  ['semaphore.run', (client, body, options) => client.semaphore('a', { permits: 1 }).run(body, options)],
])('%s', (_, run) => {
  it('skips the wait for its release only with waitForRelease: false', async () => {
    const { other, waitAfter, warnings } = await start();
    expect(await waitAfter(noop, { waitForRelease: true }, run)).toBeGreaterThan(0);
    expect(await waitAfter(noop, {}, run)).toBe(0);
    await run(other, noop, { timeout: 1_000 });
    expect(warnings).toEqual([]);
  });

  it.each(['false', 0, null] as never[])('rejects waitForRelease: %j', async (waitForRelease) => {
    const { waitAfter } = await start();
    await expect(waitAfter(noop, { waitForRelease }, run)).rejects.toThrow('waitForRelease must be true or false');
  });
});

describe('a call with waitForRelease: false', () => {
  it("rejects at once with its callback's error", async () => {
    const { cluster, client } = await start();
    const call = request(client, () => Promise.reject(cluster.now), NO_WAIT);
    expect(await call.catch((endedAt: number) => cluster.now - endedAt)).toBe(0);
    expect(await isFree(client)).toBe(true);
  });

  it("waits for the callback's own release", async () => {
    const { client, other } = await start();
    expect(await request(client, (lock) => lock.release().then(() => isFree(other)), NO_WAIT)).toBe(true);
  });

  it('waits if its lease is at risk', async () => {
    const { cluster, waitAfter, sleep } = await start();
    const body: LockCallback<void> = async (lock) => {
      for (const member of cluster.members) cluster.kill(member);
      await sleep(12_000);
      expect(lock.state).toBe('jeopardy');
      void sleep(2_000).then(() => cluster.members.forEach((member) => cluster.restart(member)));
    };
    expect(await waitAfter(body, { outageGrace: 60_000 })).toBeGreaterThan(2_000);
  });

  it('waits if its lease is about to expire', async () => {
    const { waitAfter, isolate, sleep } = await start();
    expect(await waitAfter(() => sleep(7_500).then(isolate()))).toBeGreaterThan(0);
  });

  it.each([
    [{}, 11_000],
    [{ releaseOnDisconnect: true }, 1_000],
  ])('rejects if the lease is no proof: %j, disconnected for %i ms', async (options, ms) => {
    const { waitAfter, isolate, sleep } = await start();
    const result = await waitAfter(() => (isolate(), sleep(ms)), options).catch((error: unknown) => error);
    expect(result).toMatchObject({ code: 'GRANT_LOST' });
  });

  it('keeps the proof of a busy lease with releaseOnDisconnect fresh', async () => {
    const { waitAfter, sleep } = await start();
    for (let use = 0; use < 30; use += 1)
      expect(await waitAfter(() => sleep(50), { releaseOnDisconnect: true })).toBe(0);
  });

  it('logs a steal that only its release reveals, and rejects after one that a transaction has revealed', async () => {
    const { cluster, client, other, waitAfter, warnings } = await start();
    const steal = () => other.locks.request('a', { steal: true }, noop);
    expect(await waitAfter(steal)).toBe(0);
    await cluster.advance(100);
    expect(warnings).toEqual([expect.stringContaining('lost the lock "mutex/a" before its release')]);
    const call = waitAfter((lock) =>
      steal().then(() => client.txn().require(lock).then(put('k', '')).commit().catch(noop)),
    );
    await expect(call).rejects.toMatchObject({ name: 'AbortError' });
  });

  it('caches the lock with keepFor, and releases a wanted lock in the background', async () => {
    const { cluster, client, other, waitAfter, sleep } = await start();
    const mutex = client.mutex('a', { keepFor: 60_000 });
    await mutex.run(noop, NO_WAIT);
    await cluster.advance(100);
    expect(await isFree(other)).toBe(false);
    const next = vi.fn<() => void>();
    const attractWaiter = () => (void request(other, next, {}), sleep(500));
    expect(await waitAfter(attractWaiter, {}, (_, body, options) => mutex.run(body, options))).toBe(0);
    await waitFor(cluster, () => next.mock.calls.length === 1, 100);
  });

  it('waits while the most background releases are pending', async () => {
    const { cluster, client, isolate, waitAfter } = await start();
    const count = BACKGROUND_RELEASES_MAX + 2;
    const end = Promise.withResolvers<void>();
    let [started, settled] = [0, 0];
    const body = () => ((started += 1), end.promise);
    for (let index = 0; index < count; index += 1)
      void client.locks.request(`n${index}`, NO_WAIT, body).then(() => (settled += 1));
    await waitFor(cluster, () => started === count);
    isolate();
    end.resolve();
    await cluster.advance(100);
    expect(settled).toBe(BACKGROUND_RELEASES_MAX);
    cluster.heal();
    await waitFor(cluster, () => settled === count);
    expect(await waitAfter(noop)).toBe(0);
  });
});

describe('a background release', () => {
  it.each([0, 1_000])("precedes the client's later calls, with a disconnect of %i ms", async (ms) => {
    const { cluster, client, other, isolate, sleep } = await start(3);
    const mutex = client.mutex('a');
    const body = () => void (ms > 0 && sleep(ms).then(isolate()));
    const after = <Result>(call: () => Promise<Result>) => cluster.advanceUntil(mutex.run(body, NO_WAIT).then(call));
    expect(await after(() => isFree(client))).toBe(true);
    expect(await after(() => mutex.tryRun(noop))).toMatchObject({ acquired: true });
    expect(await after(() => client.locks.query())).toMatchObject({ held: [] });
    expect(await after(() => client.kv.put('k', '').then(() => isFree(other)))).toBe(true);
  });

  it("lets the next holder read the callback's unawaited write", async () => {
    const { client } = await start(3);
    await request(client, () => void client.kv.put('k', 'v'), NO_WAIT);
    expect(await request(client, async () => (await client.kv.get('k'))?.text(), NO_WAIT)).toBe('v');
  });

  it('ends before close revokes the lease', async () => {
    const { cluster, client, other, isolate, waitAfter, warnings } = await start();
    const lease = await client.lease.grant({ ttl: 10_000 });
    await waitAfter(isolate, { lease });
    const closing = client.close();
    await cluster.advance(1_000);
    expect(lease.signal.aborted).toBe(false);
    cluster.heal();
    await cluster.advanceUntil(closing);
    expect([await isFree(other), warnings]).toEqual([true, []]);
  });

  it.each(['query', 'close', 'revoke'] as const)('causes no lock-delay if %s follows at once', async (next) => {
    const { cluster, client, other, warnings } = await start();
    const lease = await client.lease.grant({ ttl: 10_000 });
    const calls = { query: () => client.locks.query(), close: () => client.close(), revoke: () => lease.revoke() };
    await cluster.advanceUntil(
      request(client, noop, { ...NO_WAIT, lease, lockDelay: 60_000 }).then<unknown>(calls[next]),
    );
    expect([await isFree(other), warnings]).toEqual([true, []]);
  });

  it('is logged if the lease expires first', async () => {
    const { cluster, other, isolate, waitAfter, warnings } = await start();
    expect(await waitAfter(isolate)).toBe(0);
    expect(await isFree(other)).toBe(false);
    await cluster.advanceUntil(request(other, noop, {}));
    expect(warnings).toContainEqual(expect.stringContaining('a background release has failed: "mutex/a": LEASE_LOST'));
  });
});

it.each<[string, (client: Client, options: object) => Promise<unknown>]>([
  ['client.mutex', async (client, options) => client.mutex('a', options)],
  ['mutex.acquire', (client, options) => client.mutex('a').acquire(options)],
  ['rwLock.read', (client, options) => client.rwLock('a').read(options)],
  ['semaphore.acquire', (client, options) => client.semaphore('a', { permits: 1 }).acquire(options)],
  ['grant.release', (client, options) => client.mutex('a').run((lock) => lock.release(options))],
  ['election.lead', (client, options) => client.election('a').lead(noop, options)],
  ['election.campaign', (client, options) => client.election('a').campaign(options)],
  ['once', (client, options) => client.once('a', noop, options)],
])('%s reports that it has no option waitForRelease', async (_, call) => {
  const { cluster, client, warnings } = await start();
  const result = await errorOf(cluster, call(client, NO_WAIT));
  expect(result instanceof Error ? result.message : warnings.join()).toMatch(
    /(ignores|has no option) "waitForRelease"/,
  );
});
