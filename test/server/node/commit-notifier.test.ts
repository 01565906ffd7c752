import { describe, expect, it } from 'vitest';
import { CommitNotifier } from '../../../server/node/commit-notifier.ts';
import { LIMITS } from '../../../server/node/limits.ts';
import { NodeCluster } from './node-cluster.ts';
import { put } from './requests.ts';
import { VirtualClock } from './virtual-clock.ts';

function build() {
  const clock = new VirtualClock();
  const raft = { commitIndex: 0, hasCommitUpdates: false };
  let iterations = 0;
  const notifier = new CommitNotifier({ raft, clock, schedule: () => void (iterations += 1) });
  const commit = (index: number): void => {
    Object.assign(raft, { commitIndex: index, hasCommitUpdates: true });
    notifier.update();
  };
  return { clock, raft, notifier, commit, iterations: () => iterations };
}

describe('CommitNotifier (sends the commit index to followers)', () => {
  it('schedules one separate message if no AppendEntries has carried the new index in time', async () => {
    const { clock, notifier, commit, iterations } = build();
    commit(5);
    expect([notifier.mayWait, iterations()]).toEqual([true, 0]);
    await clock.advance(LIMITS.commitNotifyMs);
    expect([notifier.mayWait, iterations()]).toEqual([false, 1]);
    notifier.update();
    expect(notifier.mayWait).toBe(true);
  });

  it('schedules no message if an AppendEntries has already carried the new index', async () => {
    const { clock, raft, notifier, commit, iterations } = build();
    commit(5);
    raft.hasCommitUpdates = false;
    await clock.advance(LIMITS.commitNotifyMs);
    expect([notifier.mayWait, iterations(), clock.pendingTimers]).toEqual([true, 0, 0]);
  });

  it('postpones its message whenever another entry commits', async () => {
    const { clock, notifier, commit, iterations } = build();
    commit(5);
    await clock.advance(LIMITS.commitNotifyMs / 2);
    commit(6);
    await clock.advance(LIMITS.commitNotifyMs / 2);
    expect(iterations()).toBe(0);
    await clock.advance(LIMITS.commitNotifyMs / 2);
    expect(iterations()).toBe(1);
    // The loop iteration ran, but the commit update is still unsent.
    notifier.update();
    await clock.advance(LIMITS.commitNotifyMs);
    expect(iterations()).toBe(2);
  });

  it('cancels its timer on stop', () => {
    const { clock, notifier, commit } = build();
    commit(5);
    notifier.stop();
    expect(clock.pendingTimers).toBe(0);
  });
});

describe('commit index updates that wait to be piggybacked on an append', () => {
  async function three() {
    const cluster = new NodeCluster(3);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    await cluster.quiet();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error('no follower');
    return { cluster, leader, follower };
  }

  it('reach a follower after a bounded delay if no append follows', async () => {
    const { cluster, leader, follower } = await three();
    const { header } = await cluster.run(leader.kv.put(put('k', 'v')));
    expect(follower.node.machine.revision).toBe(header.revision - 1);
    // The notification delay, plus the network latency.
    await cluster.clock.advance(LIMITS.commitNotifyMs + 1);
    expect(follower.node.machine.revision).toBe(header.revision);
  });

  it('add no latency to a write that a follower forwards', async () => {
    const { cluster, follower } = await three();
    const startedAt = cluster.clock.now();
    await cluster.run(follower.kv.put(put('k', 'v')));
    // One hop to the leader, a round trip to a follower, and one hop back.
    expect(cluster.clock.now() - startedAt).toBe(4);
  });
});
