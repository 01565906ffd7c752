import { describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { withCluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';

const NAMES = Array.from({ length: 17 }, (_, index) => `item-${index}`);

describe.runIf(requirePeer('quorate'))('the first steal and large multiLock', () => {
  it('succeed through a follower while a member has been down since the others started', () =>
    withCluster({ program: 'quorate' }, async (cluster) => {
      for (const member of cluster.members.toReversed()) await member.stop();
      for (const member of cluster.members.slice(0, -1)) await member.start();
      const { followers } = await cluster.untilLeadership();
      const client = await connect(followers.map(({ spec }) => spec.endpoint));
      const stolen = await client.locks.request('stolen', { steal: true }, () => 'granted').catch(String);
      const large = await client
        .multiLock(NAMES)
        .run(() => 'granted')
        .catch(String);
      await client.close();
      expect([stolen, large]).toEqual(['granted', 'granted']);
    }));
});
