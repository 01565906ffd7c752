import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.js';
import { type Cluster, type ClusterMember, withCluster } from '../../harness/cluster.js';
import { requirePeer } from '../../harness/etcd.js';

const NAMES = Array.from({ length: 17 }, (_, index) => `item-${index}`);

/** Stops all members, and starts all but the last one again. Returns the outcomes of two calls through a follower. */
async function useWithoutLast(cluster: Cluster, whileStopped?: (member: ClusterMember) => Promise<void>) {
  for (const member of cluster.members.toReversed()) await member.stop();
  for (const member of cluster.members.slice(0, -1)) {
    await whileStopped?.(member);
    await member.start();
  }
  const { followers } = await cluster.untilLeadership();
  const client = await connect(followers.map(({ spec }) => spec.endpoint));
  const outcomes = [
    await client.locks.request('stolen', { steal: true }, () => 'granted').catch(String),
    await client
      .multiLock(NAMES)
      .run(() => 'granted')
      .catch(String),
  ];
  await client.close();
  return outcomes;
}

describe.runIf(requirePeer('quorate'))('the first steal and large multiLock while a member is down', () => {
  it('name that member if its release is unknown, and succeed once it has been seen', () =>
    withCluster({ program: 'quorate' }, async (cluster) => {
      const forget = ({ spec }: ClusterMember) => rm(join(spec.dataDir, 'peer-levels'), { force: true });
      for (const outcome of await useWithoutLast(cluster, forget)) {
        expect(outcome).toMatch(/member \w+ is not connected, .* start or remove that member/);
        expect(outcome).not.toContain('0.4.0');
      }
      await cluster.members.at(-1)?.start();
      await cluster.untilSettled();
      await expect.poll(() => Promise.all(cluster.members.map(knownPeers))).toEqual([2, 2, 2]);
      expect(await useWithoutLast(cluster)).toEqual(['granted', 'granted']);
    }));
});

async function knownPeers({ spec }: ClusterMember): Promise<number> {
  return (await readFile(join(spec.dataDir, 'peer-levels'), 'utf8')).match(/^\w+ \d+$/gm)?.length ?? 0;
}
