import { expect, it } from 'vitest';
import { startCluster } from '../../fixture.js';

it('a client that holds 600 locks acquires a contended lock within 100 ms of its release', async () => {
  const cluster = await startCluster({ members: 3, seed: 3 });
  const client = await cluster.connect('client');
  const other = await cluster.connect('other');
  const taken = await other.mutex('m').acquire();
  const locks = Array.from({ length: 600 }, (_, place) => client.mutex(`held-${place}`).acquire());
  const held = await Promise.all(locks);
  await cluster.advance(2_000);
  const waiting = client.mutex('m').acquire();
  await cluster.advance(1_000);
  await taken.release();
  const releasedAt = cluster.now;
  await cluster.advanceUntil(waiting);
  expect(cluster.now - releasedAt).toBeLessThan(100);
  expect(held.every(({ state }) => state === 'held')).toBe(true);
});
