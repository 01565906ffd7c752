/** Tests the SDK's locks, semaphores and elections against an in-process member. */
import { getEventListeners } from 'node:events';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, fence, get, put } from '../../../../client/index.ts';
import { type Clock, systemClock } from '../../../../client/lib/clock.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { CountingClock } from '../../counting-clock.ts';
import { ServerGrants } from './server-grants.ts';

let server: RunningServer;
let grants: ServerGrants;
let one: Client;
let two: Client;
let names = 0;
/** Returns an unused lock name. */
const fresh = (): string => `n${(names += 1)}`;
const nothing = (): void => undefined;
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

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

describe('a mutex', () => {
  it('passes to the next waiter on release, with a higher fencing token', async () => {
    const name = fresh();
    const first = await one.mutex(name).acquire();
    expect(first.state).toBe('held');
    expect(first.remainingMs).toBeGreaterThan(5_000);
    first.assertHeld();
    const second = two.mutex(name).acquire();
    await grants.untilWaiting(`mutex/${name}`, 1);
    expect(await first.release()).toBe(true);
    expect([first.state, first.remainingMs]).toEqual(['released', 0]);
    expect(() => first.assertHeld()).toThrow(expect.objectContaining({ code: 'GRANT_LOST' }));
    const next = await second;
    expect(next.token).toBeGreaterThan(first.token);
    await next.release();
    expect(await grants.queueOf(`mutex/${name}`)).toEqual({ granted: 0, waiting: 0 });
  });

  it('counts as released as soon as release() is called, before the response arrives', async () => {
    const lock = await one.mutex(fresh()).acquire();
    const releasing = lock.release();
    expect([lock.state, lock.remainingMs]).toEqual(['released', 0]);
    expect(() => lock.assertHeld()).toThrow(expect.objectContaining({ code: 'GRANT_LOST' }));
    expect(await codeOf(one.txn().require(lock).then(put('k', 'v')).commit())).toBe('GRANT_LOST');
    expect(await releasing).toBe(true);
  });

  it("does not abort the lock's signal on a normal release", async () => {
    const locks = await Promise.all(Array.from({ length: 20 }, () => one.mutex(fresh()).acquire()));
    await pause(20);
    expect(await Promise.all(locks.map((lock) => lock.release()))).toEqual(locks.map(() => true));
    await pause(20);
    expect(locks.filter(({ signal }) => signal.aborted).length).toBe(0);
  });

  it('is released by Symbol.asyncDispose', async () => {
    const name = fresh();
    // This imitates `await using`, which the parser of the import linter does not support yet.
    const lock = await one.mutex(name).acquire();
    await lock[Symbol.asyncDispose]();
    expect(lock.state).toBe('released');
    expect(await grants.queueOf(`mutex/${name}`)).toEqual({ granted: 0, waiting: 0 });
  });

  it('returns null from tryAcquire while it is held, and queues no waiter', async () => {
    const name = fresh();
    const lock = await one.mutex(name).acquire();
    expect(await two.mutex(name).tryAcquire()).toBeNull();
    expect(await grants.queueOf(`mutex/${name}`)).toEqual({ granted: 1, waiting: 0 });
    await lock.release();
    const taken = await two.mutex(name).tryAcquire();
    expect(taken?.state).toBe('held');
    await taken?.release();
  });

  it('rejects a reentrant acquire with GRANT_OWNED, on the same object or inside run()', async () => {
    const name = fresh();
    const mutex = one.mutex(name);
    const lock = await mutex.acquire();
    expect(await codeOf(mutex.acquire())).toBe('GRANT_OWNED');
    await lock.release();
    const inside = await mutex.run(() => codeOf(one.mutex(name).acquire()));
    expect(inside).toBe('GRANT_OWNED');
    expect(await codeOf(one.mutex(name).run(() => undefined))).toBe('ok');
  });

  it('suggests a fix in the error of a reentrant acquire', async () => {
    const mutex = one.mutex(fresh());
    const refusal = await mutex.run(() => one.mutex('other').run(() => mutex.acquire().catch(String)));
    expect(refusal).toContain('use the grant that run() passes');
    const lock = await mutex.acquire();
    await expect(mutex.acquire()).rejects.toThrow('{ waitForOwnLocks: true }');
    await lock.release();
  });

  it('runs concurrent calls on one object in FIFO order with keepFor and waitForOwnLocks', async () => {
    const name = fresh();
    const own = await connect(server, { timeout: 60_000, waitForOwnLocks: true });
    onTestFinished(() => own.close());
    const mutex = own.mutex(name, { keepFor: 60_000 });
    const before = await grants.changes();
    const order: number[] = [];
    const runs = Array.from({ length: 20 }, (_, place) =>
      mutex.run(async () => {
        order.push(place);
        await pause(1);
        order.push(place);
      }),
    );
    expect(await mutex.tryAcquire()).toBeNull();
    await Promise.all(runs);
    expect(order).toEqual(Array.from({ length: 40 }, (_, place) => Math.floor(place / 2)));
    // One acquire in the cluster serves all these uses.
    expect((await grants.changes()) - before).toBe(1);
    const lock = await mutex.acquire();
    expect(await codeOf(mutex.acquire({ timeout: 20 }))).toBe('DEADLINE_EXCEEDED');
    expect(await codeOf(mutex.acquire({ timeout: 0 }))).toBe('INVALID_ARGUMENT');
    const aborter = new AbortController();
    const waiting = codeOf(mutex.acquire({ signal: aborter.signal }));
    aborter.abort();
    expect(await waiting).toBe('CANCELED');
    const next = mutex.acquire();
    await lock.release();
    await (await next).release();
    expect((await mutex.tryAcquire())?.state).toBe('held');
  });

  it('can be acquired after a wait failed with LEASE_LOST, even if the server still queues that waiter', async () => {
    let ahead = 0;
    const clock: Clock = { ...systemClock, now: () => systemClock.now() + ahead, wallTime: () => Date.now() + ahead };
    const client = await connect(server, { clock, timeout: 60_000 });
    const name = fresh();
    const mutex = client.mutex(name);
    const lock = await one.mutex(name).acquire();
    const waiting = codeOf(mutex.acquire({ lease: await client.lease.grant({ ttl: 2_000 }) }));
    await grants.untilWaiting(`mutex/${name}`, 1);
    // The client now considers its lease lost, while the cluster still considers it alive.
    ahead = 10_000;
    expect(await waiting).toBe('LEASE_LOST');
    const again = mutex.acquire();
    await lock.release();
    await (await again).release();
    await client.close();
  });

  it('still detects a reentrant acquire after an earlier acquisition outlived its lease', async () => {
    let ahead = 0;
    const clock: Clock = { ...systemClock, now: () => systemClock.now() + ahead, wallTime: () => Date.now() + ahead };
    const client = await connect(server, { clock, timeout: 60_000 });
    const mutex = client.mutex(fresh());
    const lock = await mutex.acquire();
    // Simulate a process pause: the lease has expired, but no timer has noticed yet.
    ahead = 20_000;
    await lock.release();
    const held = await mutex.acquire();
    expect(await codeOf(mutex.acquire({ timeout: 300 }))).toBe('GRANT_OWNED');
    await held.release();
    await client.close();
  });

  it('serializes concurrent tasks of one client', async () => {
    const name = fresh();
    let inside = 0;
    let most = 0;
    const task = (): Promise<void> =>
      one.mutex(name).run(async () => {
        inside += 1;
        most = Math.max(most, inside);
        await pause(3);
        inside -= 1;
      });
    await Promise.all(Array.from({ length: 20 }, task));
    expect(most).toBe(1);
  });

  it('serves 1,200 waiters of one client, beyond the limits on in-flight requests and locks per lease', {
    tags: 'expensive',
    timeout: 120_000,
  }, async () => {
    const name = fresh();
    let done = 0;
    const task = (): Promise<void> =>
      one.mutex(name).run(
        async () => {
          await one.kv.put(name, String(done));
          done += 1;
        },
        { ttl: 120_000 },
      );
    // The burst delays lease renewals on a busy machine, hence the long TTL.
    await Promise.all(Array.from({ length: 1_200 }, task));
    expect(done).toBe(1_200);
  });

  it('removes a waiter that times out or is aborted', async () => {
    const name = fresh();
    const lock = await one.mutex(name).acquire();
    // The message depends on the member having queued the request before the timeout.
    await expect(two.mutex(name).acquire({ timeout: 2_000 })).rejects.toThrow(
      'mutex.acquire (timeout: 2000 ms): timed out waiting behind a holder, an earlier waiter or a lock-delay',
    );
    const aborter = new AbortController();
    const waiting = codeOf(two.mutex(name).acquire({ signal: aborter.signal }));
    await grants.untilWaiting(`mutex/${name}`, 1);
    aborter.abort();
    expect(await waiting).toBe('CANCELED');
    await grants.untilWaiting(`mutex/${name}`, 0);
    await lock.release();
    expect(await grants.queueOf(`mutex/${name}`)).toEqual({ granted: 0, waiting: 0 });
  });

  it("leaks no listener on the caller's AbortSignal", async () => {
    const name = fresh();
    const { signal } = new AbortController();
    for (let round = 0; round < 3; round += 1) {
      const lock = await one.mutex(name).acquire({ signal });
      const next = two.mutex(name).acquire({ signal });
      await grants.untilWaiting(`mutex/${name}`, 1);
      await lock.release();
      await (await next).release();
      await (await one.barrier(name).enter({ count: 1, signal })).leave({ signal });
    }
    // AbortSignal.any keeps its dependent signals under this symbol.
    const symbol = Object.getOwnPropertySymbols(signal).find(({ description }) => description === 'kDependantSignals');
    const followers = symbol === undefined ? undefined : (Reflect.get(signal, symbol) as Set<unknown> | undefined);
    expect([getEventListeners(signal, 'abort').length, followers?.size ?? 0]).toEqual([0, 0]);
  });

  it('reports GRANT_LOST after a force-release, and passes to the next waiter', async () => {
    const name = fresh();
    const lock = await one.mutex(name).acquire();
    const next = two.mutex(name).acquire();
    await grants.untilWaiting(`mutex/${name}`, 1);
    const lost = new Promise((resolve) => lock.signal.addEventListener('abort', () => resolve(lock.signal.reason)));
    await grants.force(`mutex/${name}`, lock.token);
    expect(await lost).toMatchObject({ code: 'GRANT_LOST' });
    expect(lock.state).toBe('lost');
    expect(() => lock.assertHeld()).toThrow(expect.objectContaining({ code: 'GRANT_LOST' }));
    expect(await lock.release()).toBe(false);
    await (await next).release();
  });

  it('drops a holder or a waiter whose lease is revoked', async () => {
    const name = fresh();
    const lease = await one.lease.grant({ ttl: 60_000 });
    const other = await two.lease.grant({ ttl: 60_000 });
    const lock = await one.mutex(name).acquire({ lease });
    const waiting = codeOf(two.mutex(name).acquire({ lease: other }));
    await grants.untilWaiting(`mutex/${name}`, 1);
    await other.revoke();
    expect(await waiting).toMatch(/^(LEASE_LOST|GRANT_LOST)$/);
    await lease.revoke();
    expect(lock.state).toBe('lost');
    expect(await grants.queueOf(`mutex/${name}`)).toEqual({ granted: 0, waiting: 0 });
  });

  it('rejects with LEASE_LOST if another client has revoked the given lease', async () => {
    const lease = await one.lease.grant({ ttl: 60_000 });
    await two.lease.revoke(lease.id);
    expect(await codeOf(one.mutex(fresh()).acquire({ lease }))).toBe('LEASE_LOST');
  });

  it('shares one lease with the other locks of its client, and revokes the lease when idle', async () => {
    const client = await connect(server);
    const locks = await Promise.all(
      [fresh(), fresh(), fresh()].map((name) => client.mutex(name).acquire({ ttl: 2_000 })),
    );
    expect(client.stats().leases).toBe(1);
    await Promise.all(locks.map((lock) => lock.release()));
    while (client.stats().leases > 0) await pause(50);
    await client.close();
  });

  it('rethrows the error of a run() callback, and waits for the callback if the lock is lost', async () => {
    const name = fresh();
    const failure = new Error('mine');
    await expect(
      one.mutex(name).run(async (lock) => {
        await lock.release();
        throw failure;
      }),
    ).rejects.toBe(failure);
    let ended = false;
    const run = codeOf(
      one.mutex(name).run(async (lock) => {
        await grants.force(`mutex/${name}`, lock.token);
        await new Promise<void>((resolve) => lock.signal.addEventListener('abort', () => resolve()));
        await pause(20);
        ended = true;
      }),
    );
    expect([await run, ended]).toEqual(['GRANT_LOST', true]);
  });
});

describe('multiLock', () => {
  it('acquires all named locks or none, and does not deadlock whatever the order of the names', async () => {
    const [a, b, c] = [fresh(), fresh(), fresh()] as [string, string, string];
    const lock = await one.mutex(b).acquire();
    expect(await two.multiLock([c, b, a]).tryAcquire()).toBeNull();
    const all = two.multiLock([c, b, a]).acquire();
    await grants.untilWaiting(`mutex/${b}`, 1);
    await lock.release();
    const held = await all;
    expect(await one.mutex(a).tryAcquire()).toBeNull();
    await held.release();
    const turns = [one.multiLock([a, b, c]), two.multiLock([c, b, a]), one.multiLock([b, a]), two.multiLock([c, b])];
    expect(await Promise.all(turns.map((each) => codeOf(each.run(() => pause(2)))))).toEqual(['ok', 'ok', 'ok', 'ok']);
  });

  it('accepts a list that contains the same lock name twice', async () => {
    const name = fresh();
    const lock = await one.multiLock([name, fresh(), name]).acquire();
    expect(await two.mutex(name).tryAcquire()).toBeNull();
    await lock.release();
  });
});

describe('a read-write lock', () => {
  it('is shared by readers, and queues new readers behind a waiting writer', async () => {
    const name = fresh();
    const readers = await Promise.all([one.rwLock(name).read(), two.rwLock(name).read()]);
    const writing = one.rwLock(name).write();
    await grants.untilWaiting(`rwLock/${name}`, 1);
    const late = two.rwLock(name).read();
    await grants.untilWaiting(`rwLock/${name}`, 2);
    await Promise.all(readers.map((reader) => reader.release()));
    const writer = await writing;
    expect(await grants.queueOf(`rwLock/${name}`)).toEqual({ granted: 1, waiting: 1 });
    await writer.release();
    expect((await late).token).toBeGreaterThan(writer.token);
    await (await late).release();
  });

  it('rejects an upgrade from read to write', async () => {
    const lock = one.rwLock(fresh());
    const reader = await lock.read();
    expect(await codeOf(lock.write())).toBe('GRANT_OWNED');
    await reader.release();
  });
});

describe('a semaphore', () => {
  it('grants no more permits than configured, and reports which numbered slots each holder has', async () => {
    const name = fresh();
    const gpu = one.semaphore(name, { permits: 3 });
    const two_ = await gpu.acquire({ weight: 2 });
    const third = await gpu.acquire();
    expect([two_.slots, third.slots]).toEqual([[0, 1], [2]]);
    expect(await gpu.tryAcquire()).toBeNull();
    await two_.release();
    const next = await two.semaphore(name, { permits: 3 }).acquire();
    expect(next.slots).toEqual([0]);
    expect(await codeOf(two.semaphore(name, { permits: 4 }).acquire())).toBe('INVALID_GRANT');
    await Promise.all([third.release(), next.release()]);
  });

  it('rejects permits: 0', () => {
    expect(() => one.semaphore('x', { permits: 0 })).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
  });
});

describe('a transaction', () => {
  it('with require(lock) commits while the lock is held, and is rejected after its release', async () => {
    const name = fresh();
    const lock = await one.mutex(name).acquire();
    const done = await one.txn().require(lock).then(put(name, 'v'), get(name)).commit();
    expect(done.ok && done.results[1]?.text()).toBe('v');
    // Bypass the client's own check, so that the cluster has to reject the stale grant.
    const held = { '~ownership': true, token: lock.token, guards: lock.guards, assertHeld: nothing } as const;
    await lock.release();
    expect(await codeOf(one.txn().require(lock).then(put(name, 'w')).commit())).toBe('GRANT_LOST');
    expect(await codeOf(two.txn().require(held).then(put(name, 'w')).commit())).toBe('FENCED');
    expect((await one.kv.get(name))?.text()).toBe('v');
  });

  it('with fence() stores the highest fencing token, and rejects a lower one with FENCED', async () => {
    const [name, mark] = [fresh(), fresh()];
    const old = await one.mutex(name).acquire();
    await old.release();
    const lock = await two.mutex(name).acquire();
    expect((await two.txn().then(fence(mark, lock), put(name, 'new')).commit()).ok).toBe(true);
    expect(await codeOf(one.txn().then(fence(mark, old), put(name, 'old')).commit())).toBe('FENCED');
    expect((await one.kv.get(name))?.text()).toBe('new');
    expect((await one.kv.get(mark))?.text()).toBe(`${lock.token}`);
    await lock.release();
  });
});

describe('an election', () => {
  it('has one leader at a time, which observe() reports', async () => {
    const name = fresh();
    const aborter = new AbortController();
    const seen: (string | undefined)[] = [];
    const terms: number[] = [];
    const watching = (async () => {
      for await (const now of two.election(name).observe({ signal: aborter.signal })) {
        seen.push(now === null ? undefined : Buffer.from(now.leader.value).toString());
        if (now !== null) terms.push(now.term);
      }
    })();
    const first = await one.election(name).lead(
      async (term) => {
        await term.proclaim('one, ready');
        while (!seen.includes('one, ready')) await pause(5);
        return term.token;
      },
      { value: 'one' },
    );
    const second = await two.election(name).lead(
      async (term) => {
        while (!seen.includes('two')) await pause(5);
        return term.token;
      },
      { value: 'two' },
    );
    expect(second).toBeGreaterThan(first);
    while (seen.at(-1) !== undefined) await pause(5);
    aborter.abort();
    await watching;
    expect(terms).toEqual(terms.toSorted((a, b) => a - b));
  });

  it('campaigns again after a lost term, once the previous callback has returned', async () => {
    const name = fresh();
    let running = 0;
    const tokens: number[] = [];
    await one.election(name).lead(async (term) => {
      running += 1;
      expect(running).toBe(1);
      tokens.push(term.token);
      if (tokens.length === 1) {
        await grants.force(`election/${name}`, term.token);
        await new Promise<void>((resolve) => term.signal.addEventListener('abort', () => resolve()));
        await pause(30);
      }
      running -= 1;
    });
    expect(tokens).toHaveLength(2);
    expect(tokens[1]).toBeGreaterThan(tokens[0] ?? Infinity);
  });

  it('rejects with TERM_OVERRUN if a callback outlives its term, and starts no concurrent callback', async () => {
    const name = fresh();
    const election = one.election(name);
    let end = nothing;
    const stuck = new Promise<void>((resolve) => {
      end = resolve;
    });
    const led = codeOf(
      election.lead(
        async (term) => {
          await grants.force(`election/${name}`, term.token);
          await stuck;
        },
        { stopTimeout: 30 },
      ),
    );
    expect(await led).toBe('TERM_OVERRUN');
    expect(await codeOf(election.lead(nothing))).toBe('GRANT_OWNED');
    end();
    await expect.poll(() => codeOf(election.lead(nothing))).toBe('ok');
  });

  it('suspends the leadership during a handover, and restores it if the named successor does not exist', async () => {
    await one.election(fresh()).lead(async (term) => {
      const resigning = codeOf(term.resign({ to: 'nobody' }));
      expect(() => term.assertHeld()).toThrow(expect.objectContaining({ code: 'GRANT_LOST' }));
      expect(await resigning).toBe('GRANT_NOT_FOUND');
      term.assertHeld();
      expect(term.state).toBe('held');
    });
  });

  it('elects the successor named in resign() first, and then candidates by priority', async () => {
    const name = fresh();
    const order: string[] = [];
    let handOver: (to: string) => void = nothing;
    const to = new Promise<string>((resolve) => {
      handOver = resolve;
    });
    const leading = one.election(name).lead(async (term) => {
      await term.resign({ to: await to });
    });
    while ((await grants.queueOf(`election/${name}`)).granted === 0) await pause(5);
    const candidates = ['low', 'high', 'named'].map((who, place) =>
      two.election(name).lead(
        () => {
          order.push(who);
        },
        { priority: place === 1 ? 5 : 0, value: who },
      ),
    );
    await grants.untilWaiting(`election/${name}`, 3);
    const queue = await grants.describe(`election/${name}`);
    handOver(queue?.waiting.find(({ value }) => value.toString() === 'named')?.attempt ?? '');
    await leading;
    await Promise.all(candidates);
    expect(order).toEqual(['named', 'high', 'low']);
  });

  it('rejects a waiting candidate with CANCELED when its signal is aborted', async () => {
    const name = fresh();
    const lock = await one.mutex(name).acquire();
    const aborter = new AbortController();
    let end = nothing;
    const held = one.election(name).lead(() => new Promise<void>((resolve) => (end = resolve)));
    while ((await grants.queueOf(`election/${name}`)).granted === 0) await pause(5);
    const waiting = codeOf(two.election(name).lead(nothing, { signal: aborter.signal }));
    await grants.untilWaiting(`election/${name}`, 1);
    aborter.abort();
    expect(await waiting).toBe('CANCELED');
    end();
    await held;
    await lock.release();
  });
});

describe('client.close', () => {
  it('leaves no timer, whether or not the locks were released', async () => {
    const clock = new CountingClock();
    const client = await connect(server, { clock });
    await client.mutex(fresh()).run(nothing);
    await client.mutex(fresh()).acquire({ ttl: 20_000 });
    expect(clock.pending.size).toBeGreaterThan(0);
    await client.close();
    await pause(50);
    expect(clock.pending.size).toBe(0);
  });
});
