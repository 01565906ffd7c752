import { afterEach, expect, it } from 'vitest';
import { NodeCluster } from '../node-cluster.ts';
import { put } from '../requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

it("a forwarded write is retried if the leader's rejection is lost", async () => {
  cluster = new NodeCluster(3);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  const [proposer, isolated] = cluster.followers();
  if (proposer === undefined || isolated === undefined) throw new Error('no followers');
  let lost = 0;
  cluster.network = ({ message }) => {
    if (message.kind !== 'forwardResult' || message.refused.length === 0 || lost > 0) return [1];
    lost += 1;
    return [];
  };
  // The leader accepts no proposals until it abandons the leadership transfer.
  cluster.isolate(isolated.node.id);
  leader.node.transferLeadership(isolated.node.id);
  await cluster.run(proposer.kv.put(put('k', 'v')));
  expect(lost).toBe(1);
});
