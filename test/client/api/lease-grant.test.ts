import { expect, it } from 'vitest';
import { ROUND_TRIP_MS, startSlowNetwork } from '../slow-network.ts';

it('client.lease.grant counts the TTL from its request, not from the response', async () => {
  const network = await startSlowNetwork(false);
  const { cluster } = network;
  const client = await cluster.advanceUntil(network.connect([cluster.leader.address]));
  const remaining = client.lease.grant({ ttl: 5_000 }).then(({ remainingMs }) => remainingMs);
  expect(await cluster.advanceUntil(remaining)).toBeLessThan(5_000 - ROUND_TRIP_MS);
});
