import { describe, expect, it } from 'vitest';
import { observedCluster } from './observed-cluster.ts';

describe('the serving state', () => {
  it('does not change under load, in a leadership transfer or in an early election', async () => {
    const { cluster, clock, leader, follower, changes, writeEvery } = await observedCluster();
    writeEvery(10);
    await clock.advance(1000);
    leader.node.transferLeadership(follower.node.id);
    await clock.advance(1000);
    cluster.crash(follower.node.id);
    cluster.reportExit(follower.node.id);
    await clock.advance(2000);
    expect([leader.kv.servingState, changes]).toEqual(['serving', []]);
  });

  it.each([
    ['follower', 'outgoing'],
    ['follower', 'incoming'],
    ['leader', 'outgoing'],
    ['leader', 'incoming'],
  ] as const)('is leaderless on an idle %s whose %s messages are lost', async (role, direction) => {
    const { cluster, clock, [role]: member } = await observedCluster();
    cluster.network = ({ from, to }) => ((direction === 'outgoing' ? from : to) === member.node.id ? [] : [1]);
    await clock.advance(450);
    expect(member.kv.servingState).toBe('serving');
    await clock.advance(250);
    expect(member.kv.servingState).toBe('leaderless');
    cluster.network = () => [1];
    await clock.advance(220);
    expect(member.kv.servingState).toBe('serving');
  });

  it('is leaderless on a follower whose leader has no quorum', async () => {
    const { cluster, clock, follower } = await observedCluster(5);
    for (const member of cluster.followers()) if (member !== follower) cluster.crash(member.node.id);
    await clock.advance(700);
    expect(follower.kv.servingState).toBe('leaderless');
  });

  it.each(['follower', 'leader'] as const)('is lagging on a %s while its disk hangs', async (role) => {
    const { clock, [role]: member, writeEvery, setSyncMs } = await observedCluster();
    setSyncMs(member, 5000);
    writeEvery(50);
    await clock.advance(750);
    expect(member.kv.servingState).toBe('lagging');
    setSyncMs(member, 0);
    await clock.advance(4300);
    expect(member.kv.servingState).toBe('serving');
  });

  it('is serving on a restarted member only after it has caught up', async () => {
    const { cluster, clock, leader, follower, writeEvery, setSyncMs } = await observedCluster();
    cluster.crash(follower.node.id);
    writeEvery(50);
    await clock.advance(2000);
    const missed = leader.node.core.commitIndex;
    const { kv, node } = await cluster.start(follower.node.id);
    setSyncMs(follower, 150);
    await cluster.until(() => kv.servingState === 'serving', 1000);
    expect(node.core.appliedIndex).toBeGreaterThanOrEqual(missed);
  });

  it.each([1, 3])('does not change if all %i disks are slow', async (size) => {
    const { cluster, clock, changes, writeEvery, setSyncMs } = await observedCluster(size);
    for (const member of cluster.running) setSyncMs(member, 500 + 30 * Number(member.node.id));
    writeEvery(50);
    await clock.advance(15_000);
    expect(changes).toEqual([]);
  });

  it('does not change if all processes pause together', async () => {
    const { cluster, clock, changes } = await observedCluster();
    for (const id of cluster.ids) cluster.pause(id);
    await clock.advance(5000);
    for (const id of cluster.ids) cluster.resume(id);
    await clock.advance(1000);
    expect(changes).toEqual([]);
  });
});
