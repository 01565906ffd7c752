import { expect, it } from 'vitest';
import { SdkCluster } from '../sdk-cluster.js';

it('lease.grant revokes the new lease when it rejects with LEASE_AT_RISK after a clock jump', async () => {
  const cluster = new SdkCluster(3, { seed: 3 });
  await cluster.startAll();
  const { clock } = cluster;
  let setForwardMs = 0;
  const client = await cluster.connect({
    clock: {
      now: () => clock.now(),
      wallTime: () => clock.now() + setForwardMs,
      setTimer: (callback, ms) => clock.setTimer(callback, ms),
      defer: (callback) => clock.defer(callback),
    },
  });
  const refused = client.lease.grant({ ttl: 10_000 }).catch(({ code }) => code);
  setForwardMs = 60_000;
  expect(await cluster.run(refused)).toBe('LEASE_AT_RISK');
  await clock.advance(1_000);
  expect([client.stats().leases, cluster.nodes.leader()?.node.machine.leases.size]).toEqual([0, 0]);
});
