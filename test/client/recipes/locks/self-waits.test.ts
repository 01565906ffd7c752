import { describe, expect, it } from 'vitest';
import type { Client, RunOptions } from '../../../../client/index.ts';
import { errorOf, startCluster, startWithClients } from '../../fixture.ts';

type Run = (body: () => unknown, options?: RunOptions) => Promise<unknown>;
const noop = (): void => undefined;
const runOf = (mutex: { run: Run }): Run => mutex.run.bind(mutex);

/** Each creates one lock object, and returns its `run`. */
const objects: Record<string, (client: Client) => Run> = {
  mutex: (client) => runOf(client.mutex('x')),
  'cached mutex': (client) => runOf(client.mutex('x', { keepFor: 1_000 })),
  multiLock: (client) => runOf(client.multiLock(['x', 'y'])),
};
const waiting: typeof objects = {
  ...objects,
  'client.locks': (client) => (body, options) => client.locks.request('x', { ...options }, body),
};

describe.each(Object.entries(waiting))('waiting for own locks: %s', (kind, create) => {
  async function start() {
    const cluster = await startCluster();
    const warnings: string[] = [];
    const logger = { debug: noop, info: noop, error: noop, warn: (message: string) => warnings.push(message) };
    const client = await cluster.connect('client', { logger, waitForOwnLocks: kind !== 'client.locks' });
    return { cluster, run: create(client), sleep: cluster.processOf(client).sleep, warnings };
  }

  it('runs concurrent calls one at a time in call order, without a warning', async () => {
    const { cluster, run, sleep, warnings } = await start();
    await run(noop);
    const events: number[] = [];
    const calls = [{ ttl: 20_000 }, { signal: new AbortController().signal }, {}].map((options, index) =>
      run(async () => {
        events.push(index);
        await sleep(4_000);
        events.push(index);
      }, options),
    );
    await cluster.advanceUntil(Promise.all(calls));
    expect([events, warnings]).toEqual([[0, 0, 1, 1, 2, 2], []]);
  });

  it('runs calls that only inherit the async context of the holder, without a warning', async () => {
    const { cluster, run, sleep, warnings } = await start();
    const calls = (await run(() => [run(() => sleep(5_000)), run(() => 'ran')])) as Promise<unknown>[];
    expect(await cluster.advanceUntil(Promise.all(calls))).toEqual([undefined, 'ran']);
    expect(warnings).toEqual([]);
  });

  it('logs one warning with the lock and the call site of a repeated self-deadlock', async () => {
    const { cluster, run, warnings } = await start();
    const nestedCall = () => run(noop, { timeout: 10_000 });
    for (let round = 0; round < 2; round += 1)
      expect(await errorOf(cluster, run(nestedCall))).toMatchObject({ timeoutReason: 'held' });
    expect(warnings).toEqual([expect.stringMatching(/self-deadlock.*\/x.*nestedCall/s)]);
  });
});

describe.each([{}, { keepFor: 1_000 }])('one mutex object with the options %o, without waitForOwnLocks', (options) => {
  async function start() {
    const { cluster, client } = await startWithClients();
    return { cluster, mutex: client.mutex('x', options), sleep: cluster.processOf(client).sleep };
  }

  it('runs concurrent calls one at a time', async () => {
    const { cluster, mutex, sleep } = await start();
    const tokens: number[] = [];
    const body = async ({ token }: { readonly token: number }) => {
      tokens.push(token);
      await sleep(100);
      tokens.push(token);
    };
    await cluster.advanceUntil(Promise.all(Array.from({ length: 5 }, () => mutex.run(body))));
    expect([tokens, new Set(tokens).size]).toEqual([tokens.toSorted((a, b) => a - b), 5]);
  });

  it('lets other calls wait for a running callback, skip it or give up', async () => {
    const { cluster, mutex, sleep } = await start();
    const running = mutex.run(() => sleep(5_000));
    await cluster.advance(100);
    expect([await mutex.tryAcquire(), await mutex.tryRun(noop)]).toEqual([null, { acquired: false }]);
    await expect(mutex.run(noop, { ttl: 10 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(await errorOf(cluster, mutex.run(noop, { timeout: 500 }))).toMatchObject({ timeoutReason: 'held' });
    const [, lock] = await cluster.advanceUntil(Promise.all([running, mutex.acquire()]));
    expect(lock.state).toBe('held');
  });

  it('rejects run until the lock of an earlier acquire is released', async () => {
    const { mutex } = await start();
    const lock = await mutex.acquire();
    await expect(mutex.run(noop)).rejects.toMatchObject({ code: 'GRANT_OWNED' });
    await lock.release();
    expect(await mutex.run(() => 'ran')).toBe('ran');
  });
});

describe('waitForOwnLocks', () => {
  it.each(Object.entries(objects))('is named by the GRANT_OWNED errors of a %s', async (_, create) => {
    const { client } = await startWithClients();
    const run = create(client);
    const owned = { reason: { code: 'GRANT_OWNED', message: expect.stringContaining('waitForOwnLocks') } };
    const nested = [run(() => create(client)(noop)), run(() => run(noop))];
    expect(await Promise.allSettled(nested)).toMatchObject([owned, owned]);
  });

  it('makes tryAcquire resolve with null, and leaves a recursive once an error', async () => {
    const client = await (await startCluster()).connect('client', { waitForOwnLocks: true });
    const mutex = client.mutex('x');
    expect(await mutex.run(() => mutex.tryAcquire())).toBeNull();
    await expect(client.once('x', () => client.once('x', () => 1))).rejects.toMatchObject({ code: 'GRANT_OWNED' });
  });

  it('lets the calls of one rwLock object wait for each other', async () => {
    const cluster = await startCluster();
    const lock = (await cluster.connect('client', { waitForOwnLocks: true })).rwLock('x');
    const first = await lock.write();
    const second = lock.write();
    await first.release();
    expect((await cluster.advanceUntil(second)).token).toBeGreaterThan(first.token);
  });

  it('must be a boolean', async () => {
    const connecting = (await startCluster()).connect('client', { waitForOwnLocks: 'true' as never });
    await expect(connecting).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});
