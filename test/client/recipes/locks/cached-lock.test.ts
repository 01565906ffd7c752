/** Tests mutexes with `keepFor`: the log entries that caching saves, and the guarantees that other clients keep. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Client, connect, fence, isQuorateError, type Mutex, put } from '../../../../client/index.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { ServerGrants } from './server-grants.ts';
import { runs } from '../../../harness/seed.ts';

const KEEP_MS = 60_000;
/** The tokens reserved per grant. This many uses cost only two log entries. */
const USES = 256;
/** More than the 100 locks that a client caches. */
const MUTEXES = runs({ always: 130, nightly: 1_100 });

let server: RunningServer;
let grants: ServerGrants;
let one: Client;
let two: Client;
let names = 0;
let name = '';
let mutex: Mutex;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  grants = new ServerGrants(server);
  one = await connect(server, { timeout: 60_000 });
  two = await connect(server, { timeout: 60_000 });
});
afterAll(async () => {
  await Promise.all([one.close(), two.close()]);
  await server.stop();
});
beforeEach(() => {
  name = `kept${(names += 1)}`;
  mutex = one.mutex(name, { keepFor: KEEP_MS });
});

const queue = (): ReturnType<ServerGrants['queueOf']> => grants.queueOf(`mutex/${name}`);

describe('a mutex with keepFor (the client caches the lock after release)', () => {
  it('reacquires without a request, each time with a higher fencing token', async () => {
    const tokens: number[] = [];
    const before = await grants.changes();
    for (let use = 0; use < USES; use += 1) {
      const lock = await mutex.acquire();
      lock.assertHeld();
      tokens.push(lock.token);
      expect(await lock.release()).toBe(true);
      expect(lock.state).toBe('released');
    }
    expect(tokens).toEqual(tokens.map((_, use) => (tokens[0] ?? 0) + use));
    // The last token was used, so the lock was released in the cluster.
    expect(await queue()).toEqual({ granted: 0, waiting: 0 });
    expect((await grants.changes()) - before).toBe(2);
    const next = await mutex.acquire();
    expect(next.token).toBeGreaterThan(tokens.at(-1) ?? 0);
    await next.release();
  });

  it('releases the cached lock at once for a waiter in the same or another client', async () => {
    await (await mutex.acquire()).release();
    expect(await queue()).toEqual({ granted: 1, waiting: 0 });
    const other = await two.mutex(name).acquire({ timeout: 20_000 });
    await other.release();
    await (await mutex.acquire()).release();
    await (await one.mutex(name).acquire({ timeout: 20_000 })).release();
    expect(await queue()).toEqual({ granted: 0, waiting: 0 });
  });

  it('hands the lock to a waiting client only after the application has released it', async () => {
    await (await mutex.acquire()).release();
    const lock = await mutex.acquire();
    const waiting = two.mutex(name).acquire();
    await grants.untilWaiting(`mutex/${name}`, 1);
    expect(lock.state).toBe('held');
    await lock.release();
    const next = await waiting;
    expect(next.token).toBeGreaterThan(lock.token);
    const again = mutex.acquire();
    await grants.untilWaiting(`mutex/${name}`, 1);
    await next.release();
    expect((await again).token).toBeGreaterThan(next.token);
    await (await again).release();
    // The grant had to wait, so it is not cached: other waiters are likely.
    expect(await queue()).toEqual({ granted: 0, waiting: 0 });
  });

  it('releases the lock after it has been idle for keepFor', async () => {
    const brief = one.mutex(name, { keepFor: 30 });
    await (await brief.acquire()).release();
    expect(await queue()).toEqual({ granted: 1, waiting: 0 });
    while ((await queue()).granted > 0);
    expect((await brief.tryAcquire())?.state).toBe('held');
  });

  it('rejects a reentrant acquire, and does not reuse the cached lock for an acquire with another ttl', async () => {
    await (await mutex.acquire()).release();
    const lock = await mutex.acquire();
    expect(await codeOf(mutex.acquire())).toBe('GRANT_OWNED');
    expect(await codeOf(mutex.run(() => mutex.acquire()))).toBe('GRANT_OWNED');
    await lock.release();
    const longer = await mutex.acquire({ ttl: 20_000 });
    expect(longer.token).toBeGreaterThanOrEqual(lock.token + USES - 1);
    await longer.release();
    expect(await codeOf(mutex.acquire({ timeout: 0 }))).toBe('INVALID_ARGUMENT');
    expect(await codeOf(mutex.acquire({ signal: AbortSignal.abort() }))).toBe('CANCELED');
    const options = { ttl: 25_000 };
    const requested = await mutex.acquire(options);
    options.ttl = 30_000;
    await requested.release();
    const other = await mutex.acquire(options);
    expect(other.remainingMs).toBeGreaterThan(25_000);
    await other.release();
  });

  it('rejects with CANCELED if the signal aborts while acquire yields to the event loop', async () => {
    await (await mutex.acquire()).release();
    await new Promise((resolve) => setTimeout(resolve, 20));
    const aborter = new AbortController();
    const requested = codeOf(mutex.acquire({ signal: aborter.signal }));
    aborter.abort();
    expect(await requested).toBe('CANCELED');
    await (await mutex.acquire()).release();
  });

  it('rejects a write with the previous fencing token after the cached lock is reacquired', async () => {
    const first = await mutex.acquire();
    await one.txn().require(first).then(put(name, '1')).commit();
    await first.release();
    const second = await mutex.acquire();
    await one
      .txn()
      .require(second)
      .then(fence(`${name}/mark`, second), put(name, '2'))
      .commit();
    const late = one.txn().then(fence(`${name}/mark`, first), put(name, 'late'));
    expect(await codeOf(late.commit())).toBe('FENCED');
    expect(await codeOf(one.txn().require(first).then(put(name, 'late')).commit())).toBe('GRANT_LOST');
    await second.release();
  });

  it('does not reuse a lock that was force-released or whose lease was revoked', async () => {
    const lock = await mutex.acquire();
    await lock.release();
    await grants.force(`mutex/${name}`, lock.token);
    const deadline = performance.now() + 20_000;
    for (let token = lock.token; token < lock.token + USES;) {
      expect(performance.now()).toBeLessThan(deadline);
      const next = await mutex.acquire();
      token = next.token;
      await next.release();
    }
    const lease = await one.lease.grant({ ttl: 60_000 });
    const leased = await mutex.acquire({ lease });
    await leased.release();
    await lease.revoke();
    expect(await codeOf(mutex.acquire({ lease }))).toBe('LEASE_LOST');
  });

  it('starves neither the event loop nor other waiters in a tight acquire loop', async () => {
    const busy = (ms: number): void => {
      for (const until = performance.now() + ms; performance.now() < until;);
    };
    await (await mutex.acquire()).release();
    let uses = 0;
    let turns = 0;
    const timer = setInterval(() => (turns += 1), 1);
    for (; uses < 20; uses += 1) await mutex.run(() => busy(5));
    clearInterval(timer);
    expect(turns).toBeGreaterThan(3);
    let usesBefore = -1;
    const waiting = two.mutex(name).run(() => (usesBefore = uses));
    for (uses = 0; usesBefore < 0; uses += 1) await mutex.run(() => busy(5));
    await waiting;
    expect(usesBefore).toBeLessThan(USES / 4);
  });

  it('caches at most 100 locks per client', async () => {
    const client = await connect(server, { timeout: 60_000 });
    const all = Array.from({ length: MUTEXES }, (_, place) => client.mutex(`${name}/${place}`, { keepFor: KEEP_MS }));
    for (const each of all) await (await each.acquire()).release();
    const kept = async (place: number): Promise<number> => (await grants.queueOf(`mutex/${name}/${place}`)).granted;
    expect([await kept(0), await kept(99), await kept(100), await kept(MUTEXES - 1)]).toEqual([1, 1, 0, 0]);
    await client.close();
  });

  it('releases the cached lock when the client closes', async () => {
    const client = await connect(server);
    await (await client.mutex(name, { keepFor: KEEP_MS }).acquire()).release();
    await client.close();
    expect(await queue()).toEqual({ granted: 0, waiting: 0 });
  });

  it.each([-1, Number.NaN])('rejects keepFor: %s', (keepFor) => {
    const code = (error: unknown): boolean => isQuorateError(error, 'INVALID_ARGUMENT');
    expect(() => one.mutex(name, { keepFor })).toThrow(expect.toSatisfy(code));
  });
});
