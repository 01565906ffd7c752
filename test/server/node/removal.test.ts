import { expect, it } from 'vitest';
import { AS_MEMBER } from '../../../server/member/member.ts';
import { NodeCluster } from './node-cluster.ts';

async function startThree() {
  const cluster = new NodeCluster(3);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  const { id } = leader.node;
  // Raise the feature level first, which needs all members.
  await cluster.run(leader.kv.admin.changeMember({ change: 'update', id, peerUrls: ['http://x'] }, AS_MEMBER));
  await cluster.quiet();
  return { cluster, leader };
}

it('MemberRemove fails with UNHEALTHY_CLUSTER if the remaining members would lack a quorum', async () => {
  const { cluster, leader } = await startThree();
  const [neverRestarted = 0n, down = 0n] = cluster.followers().map(({ node }) => node.id);
  cluster.crash(down);
  await cluster.clock.advance(5_000);
  cluster.crash(neverRestarted);
  await cluster.clock.advance(300);
  const removal = leader.kv.admin.changeMember({ change: 'remove', id: down, peerUrls: [] }, AS_MEMBER);
  await expect(cluster.run(removal)).rejects.toMatchObject({ code: 'UNHEALTHY_CLUSTER' });
  await cluster.clock.advance(3_000);
  await cluster.start(down);
  await cluster.until(() => cluster.leader() !== undefined, 30_000);
});

it('MemberRemove waits while a member needed for the new quorum is connected but unresponsive', async () => {
  const { cluster, leader } = await startThree();
  const [silent = 0n, healthy = 0n] = cluster.followers().map(({ node }) => node.id);
  cluster.pause(silent);
  const removal = leader.kv.admin.changeMember({ change: 'remove', id: healthy, peerUrls: [] }, AS_MEMBER);
  const removed = removal.then(() => true);
  await cluster.clock.advance(2_000);
  expect(cluster.leader()?.node.status().conf.voters).toHaveLength(3);
  cluster.resume(silent);
  expect(await cluster.run(removed)).toBe(true);
});
