/** Runs the SDK of 0.6.0 on virtual time, beside the current SDK and as the baseline for failover times. */
import { beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.js';
import { waitFor } from '../../client/fixture.js';
import { DEATHS, measureFailover, NAMES, OUTAGES, startFleet } from '../../client/recipes/fleet.js';
import { needsHistory, releasedSdk } from './old-release.js';

/** The two SDKs draw different network delays. */
const TOLERANCE_MS = 100;

describe.runIf(needsHistory())('the current SDK and that of 0.6.0', () => {
  let released: typeof connect;
  beforeAll(async () => {
    released = (await releasedSdk('1e92becd')).connect;
  }, 600_000);

  it.each(Object.entries(DEATHS))('replace a dead process equally fast, %s', async (_, death) => {
    const before = await measureFailover(death, { connectOf: () => released });
    const now = await measureFailover(death, {});
    expect(now.partitions).toBeLessThan(before.partitions + TOLERANCE_MS);
    expect(now.registry).toBeLessThan(before.registry + TOLERANCE_MS);
  });

  describe.each(OUTAGES)('after %s', (kind) => {
    const connectOf = (name: string): typeof connect => (name === 'd' ? released : connect);

    it.each([0, 6_000])(
      'keep their partitions if the old worker is last (rebalanceDelay: %i)',
      async (rebalanceDelay) => {
        const { cluster, owners, lists, outage, reconnect } = await startFleet({
          count: 12,
          rebalanceDelay,
          connectOf,
        });
        const before = [...owners];
        await outage(kind);
        // Each client dials after its own backoff. The pause lets that of `d` end while the others return.
        cluster.pause('d');
        await reconnect(['caller', ...NAMES], 0);
        await waitFor(cluster, () => before.every((name, index) => name === 'd' || owners[index] === name));
        cluster.resume('d');
        await cluster.advance(20_000);
        expect([owners, new Set(lists)]).toEqual([before, new Set(['abcd', 'abcd stale'])]);
      },
    );

    it.each(['dabc', 'adbc'])('get even shares if they return in the order %s', async (order) => {
      const { cluster, owners, outage, reconnect } = await startFleet({ count: 12, connectOf });
      const before = [...owners];
      await outage(kind);
      await reconnect(order);
      await cluster.advance(3_000);
      expect(owners.toSorted()).toEqual(before.toSorted());
      if (kind === 'a restart') expect(owners).toEqual(before);
    });
  });
});
