import { expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.js';
import { SdkCluster } from '../../sdk-cluster.js';

it('a client that holds 600 locks learns at once that it was granted another one', async () => {
  const cluster = new SdkCluster(3, { seed: 3 });
  await cluster.startAll();
  const client = await cluster.connect();
  const other = await cluster.connect({ random: seededRandom(99) });
  const taken = await cluster.run(other.mutex('m').acquire());
  const locks = Array.from({ length: 600 }, (_, place) => client.mutex(`held-${place}`).acquire());
  const held = await cluster.run(Promise.all(locks));
  await cluster.clock.advance(2_000);
  const waiting = client.mutex('m').acquire();
  await cluster.clock.advance(1_000);
  await cluster.run(taken.release());
  const releasedAt = cluster.clock.now();
  await cluster.run(waiting);
  expect(cluster.clock.now() - releasedAt).toBeLessThan(100);
  expect(held.every(({ state }) => state === 'held')).toBe(true);
});
