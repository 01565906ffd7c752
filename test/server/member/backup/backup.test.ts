/** Which writes a backup contains if its member lags or has no quorum. */
import { expect, it } from 'vitest';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { put } from '../../node/requests.ts';

/** Starts a cluster in which `member` receives no log entries until `resume`, and so misses revision 2. */
async function startLagging() {
  const cluster = new NodeCluster(3);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  const member = cluster.followers()[0] as RunningMember;
  const { network } = cluster;
  cluster.network = (envelope) =>
    envelope.to === member.node.id &&
    envelope.message.kind === 'raft' &&
    envelope.message.message.type === 'appendRequest'
      ? []
      : network(envelope);
  await cluster.run(leader.kv.put(put('k', 'v')));
  return { cluster, member, resume: (): void => void (cluster.network = network) };
}

it('a backup waits until its member has applied every acknowledged write', async () => {
  const { cluster, member, resume } = await startLagging();
  const backup = member.kv.admin.openBackup();
  await cluster.clock.advance(1_000);
  resume();
  expect(await cluster.run(backup)).toMatchObject({ revision: 2, isStale: false });
});

it('a backup fails if its member has a quorum and does not catch up', async () => {
  const { cluster, member } = await startLagging();
  await expect(cluster.run(member.kv.admin.openBackup())).rejects.toMatchObject({ code: 'TIMEOUT' });
});

it('a backup without a quorum has the local state and is marked as stale', async () => {
  const { cluster, member } = await startLagging();
  cluster.isolate(member.node.id);
  expect(await cluster.run(member.kv.admin.openBackup())).toMatchObject({ revision: 1, isStale: true });
});

it('a backup starts quickly if its member has long had no leader', async () => {
  const { cluster, member } = await startLagging();
  cluster.isolate(member.node.id);
  await cluster.clock.advance(10_000);
  const startedAt = cluster.clock.now();
  await cluster.run(member.kv.admin.openBackup());
  expect(cluster.clock.now() - startedAt).toBeLessThan(1_000);
});

it('a backup without a quorum fails on a member that has not finished joining', async () => {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.run(leader.kv.put(put('k', 'v')));
  const joiner = await cluster.start(2n);
  leader.node.proposeConfChange({ kind: 'addLearner', id: 2n });
  await cluster.until(() => joiner.node.core.conf.voters.length > 0);
  cluster.crash(1n);
  await expect(cluster.run(joiner.kv.admin.openBackup())).rejects.toMatchObject({ code: 'NO_LEADER' });
});
