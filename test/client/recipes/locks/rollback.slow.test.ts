/** The disks of all members return to an earlier moment, while the clients keep running and their leases survive. */
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../../client/index.js';
import { seededRandom } from '../../../../server/lib/random.js';
import { SdkCluster } from '../../sdk-cluster.js';

const OPTIONS = { ttl: 5_000 };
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
  return { cluster, client, other, snapshot, useLocks };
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
});
