import { describe, expect, it } from 'vitest';
import { type LockRequestOptions, put, type WebLock, type Client } from '../../../../client/index.ts';
import { aborted, errorOf, OUTAGE_MS, startCluster, startWithClients } from '../../fixture.ts';

const noop = (): void => undefined;
const upTo = (length: number): number[] => Array.from({ length }, (_, index) => index);
const isFree = (client: Client, name: string, options: LockRequestOptions = {}) =>
  client.locks.request(name, { ...options, ifAvailable: true }, (lock) => lock !== null);

/** Resolves once the lock is held. `ended` resolves with the error of the request, if any. */
function hold(client: Client, name: string, options: Omit<LockRequestOptions, 'ifAvailable'> = {}) {
  return new Promise<{ lock: WebLock; finish: () => void; ended: Promise<unknown> }>((resolve) => {
    const ended: Promise<unknown> = client.locks
      .request(name, options, (lock) => new Promise<void>((finish) => resolve({ lock, finish, ended })))
      .catch((error: unknown) => error);
  });
}

describe('client.locks.request', () => {
  it('passes a grant that fences and releases in a transaction', async () => {
    const { client, other } = await startWithClients();
    const seen = await client.locks.request('x', async (lock) => {
      await client.txn().require(lock).then(put('k', 'v'), lock.releaseOp()).commit();
      return [lock.name, lock.mode, lock.state, await isFree(other, 'x')];
    });
    expect(seen).toEqual(['x', 'exclusive', 'released', true]);
  });

  it('excludes a mutex of the same name, but only in the same namespace', async () => {
    const { cluster, client, other } = await startWithClients();
    await hold(client, 'x', { mode: 'shared' });
    await other.mutex('y').acquire();
    expect(await other.mutex('x').tryAcquire()).toBeNull();
    expect(await isFree(client, 'y', { mode: 'shared' })).toBe(false);
    expect(await isFree(await cluster.connect('third'), 'x')).toBe(true);
  });

  it('grants 10,000 concurrent requests in call order, whatever their lease and signal', {
    tags: 'expensive',
  }, async () => {
    const { cluster, client } = await startWithClients();
    const lease = await client.lease.grant({ ttl: 30_000 });
    const variants = [{ ttl: 20_000 }, { signal: new AbortController().signal }, {}];
    const order: number[] = [];
    const requests = upTo(10_000).map((index) =>
      client.locks.request('x', index % 50 === 1 ? { lease } : { mode: 'shared', ...variants[index % 3] }, () =>
        order.push(index),
      ),
    );
    await cluster.advanceUntil(Promise.all(requests), { timeLimit: 600_000 });
    expect(order).toEqual(upTo(10_000));
  });

  it('sends a burst in a few frames, and starts shared callbacks in call order', async () => {
    const { cluster, client } = await startWithClients();
    const { frames } = client.stats();
    const order: number[] = [];
    const variants = [{ signal: new AbortController().signal }, { ifAvailable: true }, {}];
    const requests = upTo(200).map((index) =>
      client.locks.request('x', { mode: 'shared', ...variants[index % 3] }, () => order.push(index)),
    );
    await cluster.advanceUntil(Promise.all(requests));
    expect(order).toEqual(upTo(200));
    expect(client.stats().frames - frames).toBeLessThan(10);
  });

  it('keeps the call order through an outage that ends the lease', async () => {
    const { cluster, client, other } = await startWithClients();
    const { finish } = await hold(other, 'x');
    const order: number[] = [];
    const request = (index: number) => client.locks.request('x', () => order.push(index));
    const before = upTo(10).map(request);
    await cluster.advance(100);
    cluster.isolate(client);
    const during = upTo(10).map((index) => request(index + 10));
    await cluster.advance(OUTAGE_MS);
    cluster.heal();
    finish();
    await cluster.advanceUntil(Promise.all([...before, ...during]));
    expect(order).toEqual(upTo(20));
  });

  it('is not blocked by earlier requests that fail before they are sent', async () => {
    const { client } = await startWithClients();
    const controller = new AbortController();
    const requests = [{ ttl: -1 }, { signal: controller.signal }, { metadata: 7 as never }, {}].map((options) =>
      client.locks.request('x', options, () => 'ran'),
    );
    controller.abort('why');
    expect(await Promise.allSettled(requests)).toMatchObject([
      { reason: { code: 'INVALID_ARGUMENT' } },
      { reason: 'why' },
      { status: 'rejected' },
      { value: 'ran' },
    ]);
  });

  it('with ifAvailable sees a request, an abort and a release of the same tick', async () => {
    const { client } = await startWithClients();
    const { finish } = await hold(client, 'x', { mode: 'shared' });
    const controller = new AbortController();
    client.locks.request('x', { signal: controller.signal, ttl: 20_000 }, noop).catch(noop);
    expect(await isFree(client, 'x', { mode: 'shared' })).toBe(false);
    controller.abort();
    expect(await isFree(client, 'x', { mode: 'shared' })).toBe(true);
    finish();
    expect(await isFree(client, 'x')).toBe(true);
  });

  it('grants the shared requests behind an exclusive waiter when that is aborted', async () => {
    const { client } = await startWithClients();
    await hold(client, 'x', { mode: 'shared' });
    const controller = new AbortController();
    client.locks.request('x', { signal: controller.signal }, noop).catch(noop);
    const reader = client.locks.request('x', { mode: 'shared' }, () => controller.signal.aborted);
    await client.locks.query();
    controller.abort();
    expect(await reader).toBe(true);
  });

  it('reports why it timed out, and limits ifAvailable to the timeout of the client', async () => {
    const { cluster, client, other } = await startWithClients();
    await hold(other, 'x');
    const busy = await errorOf(cluster, client.locks.request('x', { timeout: 500 }, noop));
    expect(busy).toMatchObject({ code: 'DEADLINE_EXCEEDED', timeoutReason: 'held' });
    cluster.isolate(client);
    client.locks.request('x', { ttl: 20_000 }, noop).catch(noop);
    const calls = Promise.allSettled([isFree(client, 'x'), isFree(client, 'y')]);
    const late = { reason: { code: 'DEADLINE_EXCEEDED', timeoutReason: 'unreachable' } };
    expect(await cluster.advanceUntil(calls, { timeLimit: 5_200 })).toMatchObject([late, late]);
  });

  it('keeps the lock when the signal aborts during the callback', async () => {
    const { client, other } = await startWithClients();
    const controller = new AbortController();
    const seen = await client.locks.request('x', { signal: controller.signal }, async (lock) => {
      controller.abort();
      return [await isFree(other, 'x'), lock.stopSignal.aborted];
    });
    expect(seen).toEqual([false, true]);
  });

  it('lets a holder yield to a waiter', async () => {
    const { cluster, client, other } = await startWithClients();
    const { lock, finish } = await hold(client, 'x');
    void aborted(lock.wantedSignal).then(finish);
    expect(await cluster.advanceUntil(other.locks.request('x', ({ token }) => token))).toBeGreaterThan(lock.token);
  });

  it('rejects with AbortError while the callback of a stolen lock still runs, and fences its writes', async () => {
    const { cluster, client, other } = await startWithClients();
    const { lock, ended } = await hold(client, 'x');
    await hold(other, 'x', { steal: true });
    await expect(client.txn().require(lock).then(put('k', 'v')).commit()).rejects.toMatchObject({ code: 'FENCED' });
    expect(await cluster.advanceUntil(ended)).toMatchObject({ name: 'AbortError', cause: { code: 'GRANT_LOST' } });
  });

  it('rejects with AbortError if only the release finds the lock stolen', async () => {
    const { client, other } = await startWithClients();
    const request = client.locks.request('x', () => other.locks.request('x', { steal: true }, noop));
    await expect(request).rejects.toMatchObject({ name: 'AbortError' });
  });

  it('rejects with GRANT_LOST if the lease expires or is revoked', async () => {
    const { cluster, client, other } = await startWithClients();
    const lease = await client.lease.grant({ ttl: 30_000 });
    for (const [options, end] of [
      [{ lease }, () => lease.revoke()],
      [{}, () => cluster.isolate(client)],
    ] as const) {
      const { lock, finish, ended } = await hold(client, 'x', options);
      await cluster.advance(200);
      await end();
      void aborted(lock.signal).then(finish);
      expect(await cluster.advanceUntil(ended)).toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
      await cluster.advanceUntil(other.locks.request('x', noop));
    }
  });

  it('stops its callback and starts no other when the client closes', async () => {
    const { cluster, client } = await startWithClients();
    const { lock, finish, ended } = await hold(client, 'x');
    void aborted(lock.stopSignal).then(finish);
    const waiting = [{}, { ttl: 20_000 }, {}].map((options) => client.locks.request('x', options, noop));
    const results = Promise.allSettled(waiting);
    await cluster.advanceUntil(client.close());
    expect(await ended).toBeUndefined();
    expect(await cluster.advanceUntil(results)).toMatchObject(
      waiting.map(() => ({ reason: { code: 'CLOSED', outcome: 'notApplied' } })),
    );
  });

  it.each<[unknown[], string]>([
    [[], 'TypeError'],
    [['x', {}], 'TypeError'],
    [['x', noop, { ttl: 5_000 }], 'TypeError'],
    [['x', 7, noop], 'TypeError'],
    [[Symbol('x'), noop], 'TypeError'],
    [['x', { mode: null }, noop], 'TypeError'],
    [['x', { signal: new AbortController() }, noop], 'TypeError'],
    [['-x', { signal: AbortSignal.abort() }, noop], 'NotSupportedError'],
    [['\uD800', noop], 'NotSupportedError'],
    [['x'.repeat(2_000), noop], 'QuorateError'],
  ])('rejects invalid arguments instead of throwing (%#)', async (args, name) => {
    const { client } = await startWithClients();
    await expect(client.locks.request(...(args as [string, () => void]))).rejects.toMatchObject({ name });
  });

  it('refuses an unknown option and a name that is not a string', async () => {
    const { client } = await startWithClients();
    await expect(client.locks.request('x', { tll: 1 } as object, noop)).rejects.toThrow('has no option "tll"');
    await expect(client.locks.request(7 as never, noop)).rejects.toThrow('must be a string, not 7');
  });

  it('rejects an array of names', async () => {
    const { client } = await startWithClients();
    await expect(client.locks.request(['a', 'b'] as never, noop)).rejects.toThrow('use client.multiLock');
  });
});

describe('client.locks.query', () => {
  it('lists the holders and waiters of a name, a prefix or the namespace', async () => {
    const { cluster, client, other } = await startWithClients();
    await hold(await cluster.connect('third'), 'a');
    const { token } = await other.mutex('a').acquire();
    await other.rwLock('a').read();
    await Promise.all([hold(other, 'ab'), hold(other, 'b')]);
    client.locks.request('a', { mode: 'shared' }, noop).catch(noop);
    expect(await client.locks.query({ name: 'a' })).toEqual({
      held: [{ name: 'a', mode: 'exclusive', clientId: 'other', token }],
      pending: [{ name: 'a', mode: 'shared', clientId: 'client' }],
      truncated: false,
    });
    expect((await client.locks.query({ prefix: 'a' })).held.map(({ name }) => name)).toEqual(['a', 'ab']);
    expect((await client.locks.query()).held.map(({ name }) => name)).toEqual(['a', 'ab', 'b']);
  });

  it('sees an abort and a release of the same tick', async () => {
    const { client } = await startWithClients({ members: 3 });
    const { finish } = await hold(client, 'x');
    const controller = new AbortController();
    client.locks.request('x', { signal: controller.signal }, noop).catch(noop);
    expect((await client.locks.query()).pending).toHaveLength(1);
    controller.abort();
    expect((await client.locks.query()).pending).toEqual([]);
    finish();
    expect((await client.locks.query()).held).toEqual([]);
  });

  it('reports omitted names, waiters and holders', { tags: 'expensive' }, async () => {
    const { cluster, client } = await startWithClients();
    const requests = { a: 1, b: 102, c: 1_025 };
    for (const [name, count] of Object.entries(requests))
      for (const _ of upTo(count)) void hold(client, name, { mode: name === 'c' ? 'shared' : 'exclusive' });
    const queries = [{ limit: 1 }, { name: 'b' }, { name: 'c' }].map((options) => client.locks.query(options));
    const snapshots = await cluster.advanceUntil(Promise.all(queries));
    expect(snapshots.map(({ held, pending, truncated }) => [held.length, pending.length, truncated])).toEqual([
      [1, 0, true],
      [1, 100, true],
      [1_024, 0, true],
    ]);
  });

  it('needs read permission for all selected names', async () => {
    const cluster = await startCluster();
    const { auth, roles, users } = (await cluster.connect('admin')).admin;
    await roles.add('app');
    await roles.grantPermission('app', 'readwrite', { prefix: 'mutex/own/' });
    for (const name of ['root', 'app']) {
      await cluster.advanceUntil(users.add(name, 'secret'));
      await users.grantRole(name, name);
    }
    await auth.enable();
    const client = await cluster.connect('app', { auth: { user: 'app', password: 'secret' } });
    await hold(client, 'own/1');
    expect((await client.locks.query({ prefix: 'own/' })).held).toHaveLength(1);
    expect((await client.locks.query({ name: 'own/1' })).held).toHaveLength(1);
    await expect(client.locks.query()).rejects.toMatchObject({
      code: 'PERMISSION_DENIED',
      detail: expect.stringContaining('may not read all keys that begin with'),
    });
  });

  it('times out during an outage, and rejects after close', async () => {
    const { cluster, client, other } = await startWithClients();
    cluster.isolate(client);
    const query = cluster.advanceUntil(client.locks.query(), { timeLimit: 5_200 });
    await expect(query).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await other.close();
    await expect(other.locks.query()).rejects.toMatchObject({ code: 'CLOSED' });
  });

  it.each(['x', { name: 'x', prefix: 'x' }, { name: null }, { limit: 1_001 }, { names: [] }])(
    'rejects %j',
    async (options) => {
      const { client } = await startWithClients();
      await expect(client.locks.query(options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    },
  );
});
