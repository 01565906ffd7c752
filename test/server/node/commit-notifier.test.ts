import { describe, expect, it } from 'vitest';
import { CommitNotifier } from '../../../server/node/commit-notifier.js';
import { LIMITS } from '../../../server/node/limits.js';
import { NodeCluster } from './node-cluster.js';
import { put } from './requests.js';
import { VirtualClock } from './virtual-clock.js';

function build() {
  const clock = new VirtualClock();
  const raft = { commitIndex: 0, hasCommitUpdates: false };
  let turns = 0;
  const notifier = new CommitNotifier({ raft, clock, schedule: () => void (turns += 1) });
  const commit = (index: number): void => {
    Object.assign(raft, { commitIndex: index, hasCommitUpdates: true });
    notifier.update();
  };
  return { clock, raft, notifier, commit, turns: () => turns };
}

describe('news of what is committed', () => {
  it('goes alone when no append has taken it along in time, once', async () => {
    const { clock, notifier, commit, turns } = build();
    commit(5);
    expect([notifier.mayWait, turns()]).toEqual([true, 0]);
    await clock.advance(LIMITS.commitNotifyMs);
    expect([notifier.mayWait, turns()]).toEqual([false, 1]);
    notifier.update();
    expect(notifier.mayWait).toBe(true);
  });

  it('costs nothing when an append took it along', async () => {
    const { clock, raft, notifier, commit, turns } = build();
    commit(5);
    raft.hasCommitUpdates = false;
    await clock.advance(LIMITS.commitNotifyMs);
    expect([notifier.mayWait, turns(), clock.pendingTimers]).toEqual([true, 0, 0]);
  });

  it('is looked after anew with every commit, and when a peer had no room for it', async () => {
    const { clock, notifier, commit, turns } = build();
    commit(5);
    await clock.advance(LIMITS.commitNotifyMs / 2);
    commit(6);
    await clock.advance(LIMITS.commitNotifyMs / 2);
    expect(turns()).toBe(0);
    await clock.advance(LIMITS.commitNotifyMs / 2);
    expect(turns()).toBe(1);
    // The loop iteration ran, but the commit update is still unsent.
    notifier.update();
    await clock.advance(LIMITS.commitNotifyMs);
    expect(turns()).toBe(2);
  });

  it('waits for nothing once the member has stopped', () => {
    const { clock, notifier, commit } = build();
    commit(5);
    notifier.stop();
    expect(clock.pendingTimers).toBe(0);
  });
});

describe('followers of a leader that holds back what it can', () => {
  async function three() {
    const cluster = new NodeCluster(3);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    await cluster.quiet();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error('no follower');
    return { cluster, leader, follower };
  }

  it('hear of a write that came by another member a moment after its answer', async () => {
    const { cluster, leader, follower } = await three();
    const { header } = await cluster.run(leader.kv.put(put('k', 'v')));
    expect(follower.node.machine.revision).toBe(header.revision - 1);
    // The notification delay, plus the network latency.
    await cluster.clock.advance(LIMITS.commitNotifyMs + 1);
    expect(follower.node.machine.revision).toBe(header.revision);
  });

  it('wait for the leader no longer with a write of their own clients than it takes', async () => {
    const { cluster, follower } = await three();
    const startedAt = cluster.clock.now();
    await cluster.run(follower.kv.put(put('k', 'v')));
    // One hop to the leader, a round trip to a follower, and one hop back.
    expect(cluster.clock.now() - startedAt).toBe(4);
  });
});
