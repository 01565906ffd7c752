/** Tests the confirmation of locks with `outageGrace` after a rollback of all disks, and with few permissions. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { whenHeld } from '../../../../client/index.ts';
import { z } from 'zod';
import { seededRandom } from '../../../../server/lib/random.ts';
import { enableAuth, ROOT } from '../../auth-fixture.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const OPTIONS = { ttl: 5_000, outageGrace: 120_000 };

async function start() {
  const cluster = new SdkCluster(3);
  const { nodes } = cluster;
  onTestFinished(() => nodes.stopAll());
  await cluster.startAll();
  const client = await cluster.connect();
  const connectOther = (options = {}) =>
    cluster.connect({ transport: cluster.quiet, random: seededRandom(9), ...options });
  const sleep = (ms: number) => cluster.run(new Promise<void>((resolve) => cluster.clock.setTimer(resolve, ms)));
  const snapshot = () => sleep(200).then(() => nodes.ids.map((id) => nodes.copyDisk(id)));
  /** Stops all members for more than a TTL. During `meanwhile`, only the clients of `connectOther` reach them. */
  const outage = async (restores: readonly (() => void)[], meanwhile?: () => Promise<unknown>): Promise<void> => {
    for (const id of nodes.ids) cluster.crash(id);
    await sleep(6_000);
    for (const restore of restores) restore();
    cluster.network.fault = () => 'cutBefore';
    await cluster.startAll();
    await meanwhile?.();
    cluster.network.fault = () => 'none';
  };
  return { cluster, client, connectOther, sleep, snapshot, outage };
}

describe('after a rollback, a client with outageGrace', () => {
  it('frees a lock that it released after the snapshot', async () => {
    const { cluster, client, connectOther, sleep, snapshot, outage } = await start();
    const kept = await cluster.run(client.mutex('kept').acquire(OPTIONS));
    const released = await cluster.run(client.mutex('n').acquire(OPTIONS));
    const disks = await snapshot();
    await cluster.run(released.release());
    await outage(disks);
    await sleep(4_000);
    expect(await cluster.run((await connectOther()).mutex('n').tryAcquire())).not.toBeNull();
    expect(kept.state).toBe('lost');
    const next = await cluster.run(client.mutex('kept').acquire(OPTIONS));
    await outage([]);
    await cluster.run(whenHeld(next));
  });

  it.each(['before', 'after'])(
    'loses a lock whose token repeats, if it was requested %s the snapshot',
    async (when) => {
      const { cluster, client, connectOther, snapshot, outage } = await start();
      const owner = await connectOther();
      await cluster.run(client.mutex('older').acquire(OPTIONS));
      const first = await cluster.run(owner.mutex('n').acquire({ ttl: 60_000 }));
      const waiting = when === 'before' ? client.mutex('n').acquire(OPTIONS) : undefined;
      const disks = await snapshot();
      await cluster.run(first.release());
      const lock = await cluster.run(waiting ?? client.mutex('n').acquire(OPTIONS));
      await outage(disks, async () => {
        const other = await connectOther({ random: seededRandom(10) });
        const stolen = new Promise((resolve) => {
          void other.locks.request('n', { steal: true }, ({ token }) => new Promise(() => resolve(token)));
        });
        expect(await cluster.run(stolen)).toBe(lock.token);
      });
      await expect(cluster.run(whenHeld(lock))).rejects.toMatchObject({ code: 'GRANT_LOST' });
    },
  );
});

it('a user without read permission keeps its locks through an outage, except a stolen one', async () => {
  const { cluster, client, connectOther, outage } = await start();
  await cluster.run(enableAuth(client));
  const { admin } = await connectOther(ROOT);
  await cluster.run(admin.roles.grantPermission('shop', 'write', { prefix: 'app/' }));
  const auth = { user: 'shop', password: 'shop' };
  const shop = await cluster.connect({ namespace: 'app/', auth, random: seededRandom(11) });
  const kept = await cluster.run(shop.mutex('kept').acquire(OPTIONS));
  const stolen = await cluster.run(shop.mutex('n').acquire(OPTIONS));
  await outage([], async () => {
    const other = await connectOther({ ...ROOT, random: seededRandom(10) });
    await cluster.run(other.locks.request('n', { steal: true }, () => undefined));
  });
  await cluster.run(whenHeld(kept));
  expect(stolen.state).toBe('lost');
});

it('after a rollback, the late acknowledgement of a job leaves another job with the same token', async () => {
  const { cluster, client, connectOther, sleep, snapshot, outage } = await start();
  const options = { value: z.string() };
  const queue = client.queue('work', options);
  const started: string[] = [];
  const finish = Promise.withResolvers<void>();
  const work = async ({ value }: { readonly value: string }): Promise<void> => {
    started.push(value);
    await finish.promise;
  };
  queue.process(work, { ttl: OPTIONS.ttl }).catch(() => undefined);
  const disks = await snapshot();
  await cluster.run(queue.add('rolled back'));
  await sleep(200);
  cluster.clock.setTimer(finish.resolve, 100);
  await outage(disks, async () => cluster.run((await connectOther()).queue('work', options).add('new')));
  await sleep(20_000);
  expect(started).toEqual(['rolled back', 'new']);
});
