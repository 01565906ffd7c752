import { expect, it } from 'vitest';
import { MemberHealth } from '../../../../server/member/health.ts';
import { LeaderLoss } from '../../../../server/rpc/call/leader-loss.ts';
import { type RunningMember, TEST_OPTIONS } from '../node-cluster.ts';
import { observedCluster } from './observed-cluster.ts';

/** Opens a stream of each kind, and returns the error codes of those that have ended. */
function openStreams({ kv, process }: RunningMember): Readonly<Record<string, string>> {
  const loss = new LeaderLoss(kv, process, TEST_OPTIONS.electionMs);
  const ended: Record<string, string> = {};
  loss.subscribe(true, ({ code }) => (ended['hasleader'] = code));
  loss.subscribe(false, ({ code }) => (ended['watch'] = code), true);
  loss.subscribe(false, ({ code }) => (ended['backup'] = code));
  return ended;
}

it('an election leaves every member ready and its streams open', async () => {
  const { cluster, clock, leader, follower, readiness } = await observedCluster();
  const ended = openStreams(follower);
  cluster.crash(leader.node.id);
  await clock.advance(6000);
  expect([readiness, ended]).toEqual([[], {}]);
});

it('a follower with a hung disk is not ready, and ends its watches with a retryable error', async () => {
  const { clock, follower, writeEvery, setSyncMs } = await observedCluster();
  const ended = openStreams(follower);
  const health = new MemberHealth(follower.node, follower.process);
  health.start();
  await clock.advance(100);
  setSyncMs(follower, 60_000);
  writeEvery(100);
  await clock.advance(3800);
  expect(follower.kv.isReady).toBe(false);
  expect(health.checks().filter(({ problem }) => problem !== undefined)).toMatchObject([{ name: 'state' }]);
  expect(ended).toEqual({ hasleader: 'TIMEOUT', watch: 'TIMEOUT' });
});

it('a follower that cannot reach its leader is not ready, and ends the streams that require a leader', async () => {
  const { cluster, clock, leader, follower } = await observedCluster();
  const ended = openStreams(follower);
  cluster.cutOneWay(follower.node.id, leader.node.id);
  await clock.advance(3800);
  expect([follower.kv.isReady, ended]).toEqual([false, { hasleader: 'NO_LEADER' }]);
});

it("a follower without the leader's view detects a one-way cut through the reads of its health check", async () => {
  const { cluster, clock, leader, follower, changes } = await observedCluster();
  cluster.network = ({ message }) => {
    if (message.kind === 'raft') Reflect.deleteProperty(message.message, 'view');
    return [1];
  };
  new MemberHealth(follower.node, follower.process).start();
  await clock.advance(5000);
  expect(changes).toEqual([]);
  cluster.cutOneWay(follower.node.id, leader.node.id);
  await clock.advance(3200);
  expect(changes).toEqual(['leaderless']);
  cluster.heal();
  await clock.advance(1200);
  expect(changes).toEqual(['leaderless', 'serving']);
});
