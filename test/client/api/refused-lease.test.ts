import { expect, it } from 'vitest';
import { startCluster } from '../fixture.ts';
import { connectCustom, leaderOf } from '../fixture-internals.ts';

it('lease.grant revokes the new lease when it rejects with LEASE_AT_RISK after a clock jump', async () => {
  const cluster = await startCluster({ members: 3, seed: 3 });

  let setForwardMs = 0;
  const client = await connectCustom(cluster, 'client', { aheadMs: () => setForwardMs });
  const refused = client.lease.grant({ ttl: 10_000 }).catch(({ code }) => code);
  setForwardMs = 60_000;
  expect(await cluster.advanceUntil(refused)).toBe('LEASE_AT_RISK');
  await cluster.advance(1_000);
  expect([client.stats().leases, leaderOf(cluster).node.machine.leases.size]).toEqual([0, 0]);
});
