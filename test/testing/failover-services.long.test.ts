import { createRequire } from 'node:module';
import { describe, expect, it } from 'vitest';
import * as sdk from '../../client/index.js';
import { explore, type TestCluster } from '../../testing/index.js';

interface Service {
  readonly name: string;
  readonly isShort?: boolean;
  readonly failure: string;
  readonly scenario: (cluster: TestCluster, isFixed: boolean) => Promise<void>;
}

const services: Service[] = createRequire(import.meta.url)('./failover-services.cjs')(sdk);

describe.each(services)('explore with $name', ({ isShort = false, failure, scenario }) => {
  it(`passes without faults, in ${isShort ? 'less' : 'more'} than a virtual second`, async () => {
    await explore({ seeds: 1, virtualGlobals: true, faults: [] }, async (cluster) => {
      await scenario(cluster, false);
      expect(cluster.now < 1_000).toBe(isShort);
    });
  });

  it('finds the bug within 50 seeds, and shrinks it to at most three faults', async () => {
    const error = await explore({ seeds: 50, virtualGlobals: true }, (cluster) => scenario(cluster, false)).catch(
      (reason) => reason,
    );
    expect(String(error.cause)).toContain(failure);
    expect([1, 2, 3]).toContain(error.faults.length);
  });

  it('passes 200 seeds once it is corrected', async () => {
    const report = await explore({ seeds: 200, virtualGlobals: true }, (cluster) => scenario(cluster, true));
    expect(report.warnings).toEqual([]);
  });
});
