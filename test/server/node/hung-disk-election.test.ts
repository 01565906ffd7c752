import { describe, expect, it } from 'vitest';
import { NodeCluster } from './node-cluster.ts';

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

describe('an election beside a member whose disk hangs', () => {
  it.each([
    { unsaved: 'log entries', campaignsMax: 0 },
    { unsaved: 'only its own vote', campaignsMax: 2 },
  ])('ends although that member cannot save $unsaved', async ({ unsaved, campaignsMax }) => {
    for (const seed of SEEDS) {
      const cluster = new NodeCluster(5, { seed });
      await cluster.startAll();
      const leader = await cluster.untilLeader();
      await cluster.quiet();
      const hung = cluster.followers()[0]?.node.id ?? expect.unreachable();
      cluster.probe(hung).beforeSync = () => new Promise(() => undefined);
      if (unsaved === 'log entries') await cluster.run(leader.leases.grant({ id: 0n, ttl: 60n }));
      // The hung member times out first, and its messages arrive first.
      const campaigns = new Set<number>();
      cluster.network = ({ from, message }) => {
        if (from !== hung) return [3];
        if (message.kind === 'raft' && message.message.type === 'voteRequest') campaigns.add(message.message.term);
        return [1];
      };
      cluster.cut(leader.node.id, hung);
      await cluster.clock.advance(100);
      cluster.crash(leader.node.id);
      await cluster.clock.advance(5_000);
      expect(campaigns.size, `seed ${seed}`).toBeLessThanOrEqual(campaignsMax);
      expect(cluster.leader(), `seed ${seed}`).toBeDefined();
    }
  });
});
