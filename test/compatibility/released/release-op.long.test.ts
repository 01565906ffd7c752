/** `releaseOp` works at every stage of an upgrade from each release that lacks it. */
import { describe, expect, it } from 'vitest';
import { connect, put } from '../../../client/index.js';
import { type Cluster, withCluster } from '../../harness/cluster.js';
import { quorateMain, requirePeer } from '../../harness/etcd.js';
import { buildRelease, needsHistory, RELEASES } from './old-release.js';

const timeout = 600_000;

/** Increments a key under one lock, twice through each member, and returns the values written. */
async function increments({ members }: Cluster): Promise<readonly number[]> {
  const clients = await Promise.all(members.map(({ spec }) => connect(spec.endpoint, { timeout: 60_000 })));
  try {
    const values = [...clients, ...clients].map((client) =>
      client.mutex('x').run(async (lock) => {
        const value = Number((await client.kv.get('n'))?.text() ?? 0) + 1;
        await client
          .txn()
          .require(lock)
          .then(put('n', String(value)), lock.releaseOp())
          .commit();
        expect(lock.state).toBe('released');
        return value;
      }),
    );
    return (await Promise.all(values)).sort((a, b) => a - b);
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

describe.runIf(requirePeer('quorate') && needsHistory())('releasing a lock inside a transaction (releaseOp)', () => {
  // Later releases have the operation.
  it.each(RELEASES.slice(0, 3))('loses no update during an upgrade from %s', { timeout }, async (release) => {
    await withCluster({ program: 'quorate', main: await buildRelease(release) }, async (cluster) => {
      const values = [...(await increments(cluster))];
      for (const member of cluster.members) {
        expect(cluster.logTails(1_000)).not.toContain('feature level raised');
        await member.stop();
        await member.start(quorateMain);
        await cluster.untilSettled();
        values.push(...(await increments(cluster)));
      }
      expect(values).toEqual(Array.from({ length: 24 }, (_, at) => at + 1));
      await expect.poll(() => cluster.logTails(1_000), { timeout: 30_000 }).toContain('feature level raised');
    });
  });
});
