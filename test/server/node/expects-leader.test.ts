import { expect, it } from 'vitest';
import { NodeCluster } from './node-cluster.ts';

it("a lone survivor expects a new leader for one election timeout after the leader's exit", async () => {
  const cluster = new NodeCluster(2);
  await cluster.startAll();
  const { id } = (await cluster.untilLeader()).node;
  await cluster.quiet();
  const [survivor] = cluster.followers();
  cluster.crash(id);
  cluster.reportExit(id);
  await cluster.clock.advance(900);
  expect([survivor?.node.leader, survivor?.kv.expectsLeader]).toEqual([0n, true]);
  await cluster.clock.advance(200);
  expect(survivor?.kv.expectsLeader).toBe(false);
});
