/** `read` and `releaseOp` work at every stage of an upgrade from each release. */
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
      client.locks.request('x', { read: ['n'] }, async (lock) => {
        const value = Number(lock.entry('n')?.text() ?? 0) + 1;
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

describe.runIf(requirePeer('quorate') && needsHistory())('a critical section with read and releaseOp', () => {
  it.each(RELEASES)('loses no update during an upgrade from %s', { timeout }, async (release) => {
    await withCluster({ program: 'quorate', main: await buildRelease(release) }, async (cluster) => {
      const values = [...(await increments(cluster))];
      for (const member of cluster.members) {
        // Later releases have the release operation, and raise the level themselves.
        if (RELEASES.indexOf(release) < 3) expect(cluster.logTails(1_000)).not.toContain('feature level raised');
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
