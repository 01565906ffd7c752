import { afterEach, describe, expect, it, vi } from 'vitest';
import { Raft } from '../../../server/raft/raft.ts';
import type { ChangeMemberCommand } from '../../../server/state/model/command.ts';
import type { Applied } from '../../../server/state/model/result.ts';
import { NodeCluster, type RunningMember } from './node-cluster.ts';
import { get, put } from './requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

describe('cluster membership', () => {
  it('a new member stays idle until added, replicates as a learner, and can lead once promoted', async () => {
    cluster = new NodeCluster(1);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    await cluster.run(leader.kv.put(put('k', 'v')));
    const joiner = await cluster.start(2n);
    await cluster.clock.advance(5000);
    expect(joiner.node.status()).toMatchObject({ role: 'follower', term: 0, conf: { voters: [], learners: [] } });
    // An empty backup could be mistaken for a backup of the cluster.
    await expect(joiner.kv.admin.openBackup()).rejects.toMatchObject({ code: 'NO_LEADER' });

    expect(leader.node.proposeConfChange({ kind: 'addLearner', id: 2n })).toMatchObject({ ok: true });
    await cluster.until(() => joiner.node.status().appliedIndex === leader.node.status().commitIndex);
    expect(joiner.node.status().conf).toEqual({ voters: [1n], learners: [2n] });

    expect(leader.node.proposeConfChange({ kind: 'promote', id: 2n })).toMatchObject({ ok: true });
    await cluster.quiet();
    expect(leader.node.transferLeadership(2n)).toBe(true);
    await cluster.until(() => joiner.node.status().role === 'leader');
    const { kvs } = await cluster.run(joiner.kv.range(get('k')));
    expect(kvs.map(({ value }) => value)).toEqual(['v']);
  });

  it('changes and leadership transfers are rejected on a non-leader or for an unknown member', async () => {
    cluster = new NodeCluster(3);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    await cluster.quiet();
    const [follower] = cluster.followers();
    expect(follower?.node.proposeConfChange({ kind: 'remove', id: 1n })).toEqual({ ok: false, reason: 'notLeader' });
    expect(follower?.node.transferLeadership(leader.node.id)).toBe(false);
    expect(leader.node.transferLeadership(9n)).toBe(false);
    expect(leader.node.proposeConfChange({ kind: 'remove', id: 9n })).toMatchObject({ reason: 'invalidConfChange' });
    const stopped = leader.node.stop();
    expect(leader.node.proposeConfChange({ kind: 'addLearner', id: 9n })).toEqual({ ok: false, reason: 'notLeader' });
    await cluster.run(stopped);
    expect(leader.node.transferLeadership(1n)).toBe(false);
  });
});

describe('a membership change', () => {
  const change = (member: RunningMember, command: Omit<ChangeMemberCommand, 'kind'>): Promise<Applied> =>
    new Promise((applied, failed) => {
      const deadline = member.process.now() + 10_000;
      member.node.propose({ kind: 'changeMember', ...command }, deadline, { applied, failed });
    });

  it('sent to a newly elected leader can remove a learner that the previous leader had only just added', async () => {
    cluster = new NodeCluster(3);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const peerUrls = ['http://m'];
    await cluster.run(change(leader, { change: 'addLearner', id: 4n, peerUrls }));
    await cluster.run(change(leader, { change: 'remove', id: 4n, peerUrls: [] }));
    await cluster.quiet();
    await cluster.run(change(leader, { change: 'addLearner', id: 5n, peerUrls }));
    // The followers have the entry, but do not know that it is committed.
    cluster.isolate(leader.node.id);
    const [one, other] = cluster.followers();
    if (one === undefined || other === undefined) throw new Error('no followers');
    cluster.cut(one.node.id, other.node.id);
    await cluster.clock.advance(2000);
    const removals = [one, other].map((member) => change(member, { change: 'remove', id: 5n, peerUrls: [] }));
    cluster.heal();
    cluster.isolate(leader.node.id);
    const outcomes = removals.map((removal) =>
      removal.then(
        ({ outcome }) => outcome.ok,
        ({ code }) => code,
      ),
    );
    // Either request may win.
    expect(new Set(await cluster.run(Promise.all(outcomes)))).toEqual(new Set([true, 'MEMBER_NOT_FOUND']));
  });
});

describe('an idle member', () => {
  it('runs its Raft loop only for heartbeats and their responses', async () => {
    cluster = new NodeCluster(3);
    await cluster.startAll();
    await cluster.untilLeader();
    await cluster.quiet();
    await cluster.clock.advance(1000);
    const ready = vi.spyOn(Raft.prototype, 'ready');
    await cluster.clock.advance(1000);
    // Per second: ten iterations for the leader's heartbeats, ten at each follower, and twenty for the responses.
    const iterations = ready.mock.calls.length;
    ready.mockRestore();
    expect(iterations).toBeGreaterThanOrEqual(40);
    expect(iterations).toBeLessThan(60);
  });
});
