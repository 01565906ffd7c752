/** Tests that the members of a test cluster see their clients as real members do. */
import { describe, expect, it } from 'vitest';
import { put } from '../../client/index.ts';
import { enableAuth, ROOT } from '../client/auth-fixture.ts';
import { startCluster, startWithClients } from '../client/fixture.ts';

const OPTIONS = { ttl: 10_000, outageGrace: 120_000 };

it('the leader keeps a lock with an outage grace while no client reaches the cluster', async () => {
  const { cluster, client, other } = await startWithClients({ members: 3 });
  const lock = await client.mutex('m').acquire(OPTIONS);
  cluster.isolate(client);
  cluster.isolate(other);
  await cluster.advance(60_000);
  cluster.heal();
  await cluster.advance(20_000);
  expect(() => lock.assertHeld()).not.toThrow();
});

it('the leader ends the lock of an isolated holder after its TTL, while another client is idle', async () => {
  const { cluster, client, other } = await startWithClients({ members: 3 });
  await client.mutex('m').acquire(OPTIONS);
  cluster.isolate(client);
  await cluster.advance(10_500);
  expect(await other.mutex('m').tryAcquire()).toBeTruthy();
});

it('a live holder keeps its lock although short requests for it bypass the outage', async () => {
  const cluster = await startCluster();
  const holder = await cluster.connect('holder');
  const lock = await holder.mutex('m').acquire(OPTIONS);
  cluster.isolate(holder);
  for (let run = 0; run < 4; run += 1) {
    await cluster.advance(15_000);
    const script = await cluster.connect(`run ${run}`);
    expect(await script.mutex('m').tryAcquire()).toBeNull();
    await cluster.advanceUntil(script.close());
  }
  cluster.heal();
  await expect(cluster.advanceUntil(lock.whenHeld())).resolves.toBeUndefined();
});

describe('after an outage that is longer than the TTL of a session', () => {
  it.each([
    { ttl: 10_000, hasAuth: false },
    { ttl: 10_000, hasAuth: true },
    { ttl: 600_000, hasAuth: false },
  ])('a waiting commit is applied once: %o', async ({ ttl, hasAuth }) => {
    const cluster = await startCluster();
    if (hasAuth) await enableAuth(await cluster.connect('admin'));
    const client = await cluster.connect('holder', hasAuth ? ROOT : {});
    const lock = await client.mutex('m').acquire({ ttl, outageGrace: 3_600_000 });
    const commit = client.txn().require(lock).then(put('key', '')).commit();
    cluster.partition(cluster.members);
    await cluster.advance(500_000);
    cluster.heal();
    await expect(cluster.advanceUntil(commit)).resolves.toMatchObject({ ok: true });
    expect(await client.kv.get('key')).toMatchObject({ version: 1 });
  });

  it('the session has expired if no outage grace has lasted', async () => {
    const { cluster, client } = await startWithClients();
    await client.mutex('m').acquire(OPTIONS);
    const write = client.kv.put('key', '', { timeout: 600_000 });
    cluster.partition(cluster.members);
    await cluster.advance(400_000);
    cluster.heal();
    await expect(cluster.advanceUntil(write)).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  });
});
