/** The disks of all members return to an earlier moment, while the clients keep running and their leases survive. */
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import type { Client } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const OPTIONS = { ttl: 5_000 };
const JOBS = { value: z.string() };
const LOST_USES = 3;
const KINDS = {
  mutex: (client: Client) => client.mutex('n').acquire(OPTIONS),
  multiLock: (client: Client) => client.multiLock(['n', 'o']).acquire(OPTIONS),
  semaphore: (client: Client) => client.semaphore('n', { permits: 1 }).acquire(OPTIONS),
  rwLock: (client: Client) => client.rwLock('n').read(OPTIONS),
  leadership: (client: Client) =>
    new Promise<{ signal: AbortSignal }>((resolve) => {
      void client.election('n').lead(({ lostSignal }) => {
        const signal = lostSignal as AbortSignal;
        resolve({ signal });
        return once(signal, 'abort');
      }, OPTIONS);
    }),
};

async function start() {
  const cluster = new SdkCluster(3);
  const { nodes } = cluster;
  onTestFinished(() => nodes.stopAll());
  await cluster.startAll();
  const client = await cluster.connect();
  const other = await cluster.connect({ transport: cluster.quiet, random: seededRandom(9) });
  // Locks with the same TTL share a lease, which is therefore older than the snapshot.
  const older = await cluster.run(client.mutex('older').acquire(OPTIONS));
  const sleep = (ms: number) => cluster.run(new Promise<void>((resolve) => cluster.clock.setTimer(resolve, ms)));
  const useLocks = async (count: number): Promise<void> => {
    for (let use = 0; use < count; use += 1) await cluster.run(other.mutex('busy').run(() => undefined));
  };
  /** Resolves with a function that rolls back, runs `meanwhile` before `client` can reconnect, and waits for a TTL. */
  const snapshot = async () => {
    await sleep(200);
    const restores = nodes.ids.map((id) => nodes.copyDisk(id));
    await useLocks(LOST_USES);
    return async (meanwhile: () => Promise<unknown>): Promise<void> => {
      await sleep(200);
      const endsAt = cluster.clock.now() + OPTIONS.ttl;
      for (const id of nodes.ids) cluster.crash(id);
      for (const restore of restores) restore();
      cluster.network.fault = () => 'cutBefore';
      await cluster.startAll();
      await meanwhile();
      cluster.network.fault = () => 'none';
      await sleep(endsAt - cluster.clock.now());
      expect(older.state).toBe('held');
    };
  };
  return { cluster, client, other, snapshot, useLocks, sleep };
}

describe.each([
  { count: 'is behind', uses: 0 },
  { count: 'has passed', uses: 3 * LOST_USES },
])("after a rollback, if the cluster's count of lock changes $count the client's", ({ uses }) => {
  it.each(Object.entries(KINDS))('the holder of a %s that the cluster lacks loses it', async (_, acquire) => {
    const { cluster, client, snapshot, useLocks } = await start();
    const rollBack = await snapshot();
    const grant = await cluster.run<{ readonly signal: AbortSignal }>(acquire(client));
    await rollBack(() => useLocks(uses));
    expect(grant.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
  });

  it.each([
    { state: 'waits again', isGranted: false },
    { state: 'has got another token', isGranted: true },
  ])('a holder whose request $state loses the lock, and releases the request', async ({ isGranted }) => {
    const { cluster, client, other, snapshot, useLocks } = await start();
    const lease = await cluster.run(other.lease.grant({ ttl: 60_000 }));
    const first = await cluster.run(other.mutex('n').acquire({ lease }));
    const waiting = KINDS.mutex(client);
    const rollBack = await snapshot();
    await cluster.run(first.release());
    const grant = await cluster.run(waiting);
    await rollBack(async () => {
      await useLocks(uses);
      if (isGranted) await cluster.run(lease.revoke());
    });
    expect(grant.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
    expect(cluster.nodes.member(1n).node.machine.grants.find(grant.attempt)).toBeUndefined();
  });

  it('a cached lock that the cluster lacks is not reused', async () => {
    const { cluster, client, other, snapshot, useLocks } = await start();
    const rollBack = await snapshot();
    const mutex = client.mutex('n', { keepFor: 60_000 });
    await cluster.run(mutex.run(() => undefined, OPTIONS));
    await rollBack(() => useLocks(uses));
    await cluster.run(KINDS.mutex(other));
    expect(await cluster.run(mutex.tryAcquire(OPTIONS))).toBeNull();
  });

  it('a waiter that the cluster lacks requests the lock again', async () => {
    const { cluster, client, other, snapshot, useLocks } = await start();
    const first = await cluster.run(KINDS.mutex(other));
    const rollBack = await snapshot();
    const waiting = KINDS.mutex(client);
    await rollBack(() => useLocks(uses));
    await cluster.run(first.release());
    expect((await cluster.run(waiting, 1_000)).state).toBe('held');
  });

  it('an observer reports the leader that the cluster has', async () => {
    const { cluster, client, other, snapshot, useLocks, sleep } = await start();
    const rollBack = await snapshot();
    await cluster.run(KINDS.leadership(other));
    await sleep(200);
    const observer = client.election('n').observe();
    expect((await cluster.run(observer.next())).value).not.toBeNull();
    await rollBack(() => useLocks(uses));
    const current = await cluster.run(other.election('n').observe().next());
    expect((await cluster.run(observer.next(), 100)).value?.term).toBe(current.value.term);
  });
});

describe.each([
  { state: 'is behind', writes: 0 },
  { state: 'has passed', writes: 20 },
])("after a rollback, if the cluster's revision $state the client's", ({ writes }) => {
  async function startWork() {
    const started = await start();
    const { cluster, other } = started;
    const signals: AbortSignal[] = [];
    const work = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
      signals.push(signal);
      await once(signal, 'abort');
    };
    const write = async (): Promise<void> => {
      for (let count = 0; count < writes; count += 1) await cluster.run(other.kv.put('key', ''));
    };
    return { ...started, work, write, aborted: () => signals.map((signal) => signal.aborted) };
  }

  it('a job that the cluster lacks is lost, and its consumer runs the next one', async () => {
    const { cluster, client, other, snapshot, sleep, work, write, aborted } = await startWork();
    void client.queue('q', JOBS).process(work, OPTIONS);
    const rollBack = await snapshot();
    await cluster.run(other.queue('q', JOBS).add('lost'));
    await rollBack(write);
    expect(aborted()).toEqual([true]);
    await cluster.run(other.queue('q', JOBS).add('next'));
    await sleep(200);
    expect(aborted()).toEqual([true, false]);
  });

  it('a worker loses only the partition that the cluster has for another worker', async () => {
    const { client, other, snapshot, sleep, work, write, aborted } = await startWork();
    const stop = new AbortController();
    void other.partitions('p', { count: 2 }).run(() => undefined, { ttl: 60_000, signal: stop.signal });
    await sleep(200);
    void client.partitions('p', { count: 2 }).run(work, OPTIONS);
    const rollBack = await snapshot();
    stop.abort();
    await sleep(1_000);
    expect(aborted()).toEqual([false, false]);
    await rollBack(write);
    expect(aborted()).toEqual([false, true]);
  });

  it('a job from before the snapshot continues', async () => {
    const { cluster, client, snapshot, work, write, aborted } = await startWork();
    void client.queue('q', JOBS).process(work, OPTIONS);
    await cluster.run(client.queue('q', JOBS).add('kept'));
    const rollBack = await snapshot();
    await cluster.run(client.kv.put('key', ''));
    await rollBack(write);
    expect(aborted()).toEqual([false]);
  });

  it('a feed consumer loses a lock for which it waits again', async () => {
    const { cluster, client, other, snapshot, sleep, work, write, aborted } = await startWork();
    const stop = new AbortController();
    void other.feed('f', { prefix: 'in/' }).consume(() => undefined, { ttl: 60_000, signal: stop.signal });
    await sleep(200);
    void client.feed('f', { prefix: 'in/' }).consume(work, OPTIONS);
    const rollBack = await snapshot();
    stop.abort();
    await cluster.run(other.kv.put('in/a', ''));
    await rollBack(write);
    expect(aborted()).toEqual([true]);
  });
});
