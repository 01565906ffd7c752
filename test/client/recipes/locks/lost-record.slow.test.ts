/** Tests how the members record the locks that a client gives up. */
import { describe, expect, it } from 'vitest';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { aborted, startCluster } from '../../fixture.ts';
import { leaderOf } from '../../fixture-internals.ts';

function lossesOf(cluster: TestCluster): readonly string[] {
  const events = leaderOf(cluster).diagnosis.events(0, Infinity, NOBODY);
  return events.filter(({ kind }) => kind.startsWith('grant')).map(({ kind, lock }) => `${kind} ${lock}`);
}

describe.each([0, 3_000, 60_000])('two locks on one lease, one of them with a lockDelay of %i ms', (lockDelay) => {
  async function start() {
    const cluster = await startCluster();
    const client = await cluster.connect('holder');
    const lease = await client.lease.grant({ ttl: 10_000 });
    await client.mutex('a').acquire({ lease });
    await client.mutex('b').acquire({ lease, ...(lockDelay > 0 && { lockDelay }) });
    return { cluster, client, lease };
  }
  const both = ['grant-expired mutex/a', 'grant-expired mutex/b'];

  it('are recorded as expired after an outage, at the same feature level', async () => {
    const { cluster, lease } = await start();
    const { level } = leaderOf(cluster).node.machine;
    cluster.kill('m1');
    await cluster.advanceUntil(aborted(lease.signal));
    cluster.restart('m1');
    await cluster.advance(15_000);
    expect([lossesOf(cluster), leaderOf(cluster).node.machine.level]).toEqual([both, level]);
  });

  it('are recorded as expired if the application revokes the lost lease', async () => {
    const { cluster, lease } = await start();
    cluster.kill('m1');
    await cluster.advanceUntil(aborted(lease.signal));
    cluster.restart('m1');
    await cluster.advanceUntil(lease.revoke());
    expect(lossesOf(cluster)).toEqual(both);
  });

  it('are recorded as released if the client closes', async () => {
    const { cluster, client } = await start();
    await cluster.advanceUntil(client.close());
    expect(lossesOf(cluster)).toEqual([]);
  });
});
