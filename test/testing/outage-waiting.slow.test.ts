/** Tests that the members of a test cluster see their clients as real members do. */
import { expect, it } from 'vitest';
import { startWithClients } from '../client/fixture.js';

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
