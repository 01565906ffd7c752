/**
 * The claims of "Consensus: Bridging Theory and Practice" (Ongaro 2014) beyond those of the paper, one test each, named
 * by section.
 */
import { describe, expect, test } from 'vitest';
import { type ConfChange, changeConf } from '../../../server/raft/membership.ts';
import { isQuorum } from '../../../server/raft/quorum.ts';
import type { ConfState, NodeId } from '../../../server/raft/types.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

const THREE = 'cluster voters=(1 2 3)';

describe('Raft thesis §3.8 persisted state', () => {
  test('term, vote and log survive a restart', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet propose 1 a\nquiet stabilize\ncrash 2\nrestart 2`);
    expect(scenario.status(2n)).toMatchObject({ role: 'follower', term: 1, vote: 1n, lastIndex: 2, leader: 0n });
  });

  test('a member that loses its commit index in a restart learns it again', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet propose 1 a\nquiet stabilize\ncrash 2\nrestart 2`);
    expect(scenario.status(2n).commitIndex).toBeLessThan(2);
    scenario.run('run 2');
    expect(scenario.status(2n)).toMatchObject({ commitIndex: 2, appliedIndex: 2 });
  });

  test('a single member restarts as a follower and then elects itself', () => {
    const scenario = new ScriptedCluster('cluster voters=(1)\nquiet campaign 1\ncrash 1\nrestart 1');
    expect(scenario.roles()).toEqual(['follower/1']);
    scenario.run('run 12');
    expect(scenario.roles()).toEqual(['leader/2']);
  });
});

describe('Raft thesis §3.10 leadership transfer', () => {
  test('the target campaigns without waiting for its election timeout, and wins', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nrun 1\ntransfer 1 3\nquiet stabilize`);
    expect(scenario.roles()).toEqual(['follower/2', 'follower/2', 'leader/2']);
  });

  test('the leader rejects proposals during a transfer, and accepts them after it fails', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nisolate 3\ntransfer 1 3`);
    expect(scenario.cluster.propose(1n, new Uint8Array(1))).toEqual({ ok: false, reason: 'transferring' });
    scenario.run('run 10');
    expect(scenario.cluster.propose(1n, new Uint8Array(1)).ok).toBe(true);
  });

  test('the leader sends TimeoutNow only after the target has caught up', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nquiet propose 1 a\ndrop to=3\nquiet stabilize\ntransfer 1 3`,
    );
    expect(scenario.inFlight('timeoutNow')).toEqual([]);
    scenario.run('run 1');
    expect(scenario.status(3n)).toMatchObject({ role: 'leader', term: 2 });
  });
});

function configurations(max: number): readonly ConfState[] {
  const ids = Array.from({ length: max }, (_, place) => BigInt(place + 1));
  const subsets = Array.from({ length: 2 ** max }, (_, bits) =>
    ids.filter((id) => ((bits >> (Number(id) - 1)) & 1) === 1),
  );
  return subsets.filter((voters) => voters.length > 0).map((voters) => ({ voters, learners: [] }));
}

describe('Raft thesis §4 membership changes', () => {
  test('§4.1 old and new majorities overlap for every single-member change', () => {
    const sets = configurations(5).map((conf) => conf.voters);
    let pairs = 0;
    for (const old of configurations(5)) {
      const changes: ConfChange[] = [1n, 2n, 3n, 4n, 5n].flatMap((id) => [
        { kind: 'addVoter', id },
        { kind: 'remove', id },
      ]);
      for (const change of changes) {
        const then = changeConf(old, change);
        if (then === undefined) continue;
        const before = sets.filter((set) => isQuorum(old.voters, (id) => set.includes(id)));
        const after = sets.filter((set) => isQuorum(then.voters, (id) => set.includes(id)));
        pairs += 1;
        for (const one of before) expect(after.every((other) => shareVoter(one, other, old, then))).toBe(true);
      }
    }
    expect(pairs).toBe(31 * 5 - 5);
  });

  test('§4.1 a configuration is used as soon as it is in the log', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet conf 1 addVoter 4`);
    expect(scenario.status(1n).conf.voters).toEqual([1n, 2n, 3n, 4n]);
    expect(scenario.status(1n).commitIndex).toBe(1);
    scenario.run('quiet deliver to=2');
    expect(scenario.status(2n).conf.voters).toEqual([1n, 2n, 3n, 4n]);
  });

  test('§4.1 a member falls back to the previous configuration when the entry is removed from its log', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nisolate 1\nquiet conf 1 remove 3`);
    scenario.run('quiet tick 2 10\nquiet tick 3 10\nelect 2\nheal\nrun 2');
    expect(scenario.status(1n)).toMatchObject({ leader: 2n, conf: { voters: [1n, 2n, 3n] } });
  });

  test('§4.1 a change is rejected until the previous one is committed', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet conf 1 addLearner 4`);
    const change: ConfChange = { kind: 'addLearner', id: 5n };
    expect(scenario.cluster.changeConf(1n, change)).toEqual({ ok: false, reason: 'confChangePending' });
    scenario.run('quiet stabilize');
    expect(scenario.cluster.changeConf(1n, change).ok).toBe(true);
  });

  test.each([
    { shape: 'add and remove', first: 'addVoter 5', second: 'remove 4' },
    { shape: 'two adds', first: 'addVoter 5', second: 'addVoter 6' },
    { shape: 'two removes', first: 'remove 4', second: 'remove 3' },
  ])(
    '§4.1 (2015 fix) a new leader rejects changes until it commits an entry of its own term ($shape)',
    ({ first, second }) => {
      const scenario = new ScriptedCluster(
        `cluster voters=(1 2 3 4)\nelect 1\nisolate 1\nquiet conf 1 ${first}\nquiet drop`,
      );
      scenario.run('quiet tick 2 10\nquiet tick 3 10\nquiet tick 4 10\ncampaign 2');
      for (let round = 0; round < 2; round += 1) scenario.run('quiet deliver from=2\nquiet deliver to=2');
      expect(scenario.status(2n).role).toBe('leader');
      expect(scenario.run(`conf 2 ${second}`)).toContain('2| refused: confChangePending');
      scenario.run('quiet stabilize');
      expect(scenario.run(`conf 2 ${second}`).some((line) => line.includes('conf voters'))).toBe(true);
    },
  );

  test('§4.2.1 a learner catches up without counting toward the quorum', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nquiet propose 1 a times=20\nquiet stabilize\njoin 4\nquiet conf 1 addLearner 4`,
    );
    scenario.run('quiet stabilize\nrun 2');
    expect(scenario.terms(4n)).toEqual(scenario.terms(1n));
    scenario.run('crash 2\ncrash 3\nquiet propose 1 b\nquiet stabilize');
    expect(scenario.status(1n).commitIndex).toBe(scenario.status(1n).lastIndex - 1);
  });

  test('§4.2.2 a leader that removes itself does not count toward the quorum, and steps down once the removal commits', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nquiet conf 1 remove 1\nquiet deliver to=2\nquiet deliver from=2`,
    );
    expect(scenario.status(1n)).toMatchObject({ role: 'leader', commitIndex: 1 });
    scenario.run('quiet deliver to=3\nquiet deliver from=3');
    expect(scenario.status(1n)).toMatchObject({ role: 'follower', commitIndex: 2 });
  });

  test('§4.2.2 a member still campaigns while its own removal is uncommitted', () => {
    const scenario = new ScriptedCluster(
      'cluster voters=(1 2)\nelect 1\nquiet conf 1 remove 1\nquiet drop\ncrash 1\nrestart 1\nrun 40',
    );
    expect(scenario.status(2n)).toMatchObject({ role: 'leader', conf: { voters: [2n] } });
    const { term } = scenario.status(2n);
    scenario.run('run 100');
    expect(scenario.status(1n).role).toBe('follower');
    expect(scenario.status(2n)).toMatchObject({ role: 'leader', term });
  });

  test('§4.2.3 a removed member cannot depose the leader', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet conf 1 remove 3\nquiet stabilize\nrun 100`);
    expect(scenario.status(1n)).toMatchObject({ role: 'leader', term: 1 });
    expect(scenario.status(3n).leader).toBe(0n);
  });

  test('§4.2.3 a follower with a live leader ignores vote requests, except for a leadership transfer', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nrun 1\ninject voteRequest from=3 to=2 term=9 last=9/9`);
    expect(scenario.status(2n)).toMatchObject({ term: 1, leader: 1n });
    scenario.run('quiet inject voteRequest from=3 to=2 term=9 last=9/9 transfer');
    expect(scenario.status(2n)).toMatchObject({ term: 9, vote: 3n });
  });
});

function shareVoter(one: readonly NodeId[], other: readonly NodeId[], old: ConfState, then: ConfState): boolean {
  return one.some((id) => other.includes(id) && old.voters.includes(id) && then.voters.includes(id));
}

describe('Raft thesis §9.6 pre-vote', () => {
  test('a member that is cut off does not raise its term', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nisolate 3\nrun 500`);
    expect(scenario.status(3n).term).toBe(1);
    scenario.run('heal\nrun 2');
    expect(scenario.roles()).toEqual(['leader/1', 'follower/1', 'follower/1']);
  });

  test("a pre-vote request does not change the receiver's term or vote", () => {
    const scenario = new ScriptedCluster(`${THREE}\ninject voteRequest from=1 to=2 term=1 pre last=0/0`);
    expect(scenario.inFlight('voteResponse')).toMatchObject([{ granted: true, term: 1, pre: true }]);
    expect(scenario.status(2n)).toMatchObject({ role: 'follower', term: 0, vote: 0n });
    expect(scenario.cluster.disk(2n).written.hardState).toEqual({ term: 0, vote: 0n, commit: 0 });
  });

  test('a member may grant pre-votes to several candidates', () => {
    const scenario = new ScriptedCluster(`${THREE}
      inject voteRequest from=1 to=2 term=1 pre last=0/0
      inject voteRequest from=3 to=2 term=1 pre last=0/0`);
    expect(scenario.inFlight('voteResponse').map(({ granted }) => granted)).toEqual([true, true]);
  });

  test('a pre-vote is granted only after an election timeout without a leader', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nrun 1\nquiet tick 2 9\ninject voteRequest from=3 to=2 term=2 pre last=1/1`,
    );
    scenario.run('quiet tick 2\ninject voteRequest from=3 to=2 term=2 pre last=1/1');
    expect(scenario.inFlight('voteResponse').map(({ granted }) => granted)).toEqual([false, true]);
  });
});

describe('Raft thesis §10.2 performance', () => {
  test('§10.2.1 the leader sends entries while it writes them, and counts itself only when they are written', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nholdSaves 1\nquiet propose 1 a`);
    expect(scenario.inFlight('appendRequest')).toHaveLength(2);
    scenario.run('quiet deliver to=2\nquiet deliver from=2');
    expect(scenario.status(1n).commitIndex).toBe(1);
    scenario.run('quiet releaseSaves 1');
    expect(scenario.status(1n).commitIndex).toBe(2);
  });

  test('§10.2.1 a majority of followers commits an entry before the leader has persisted it', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nholdSaves 1\nquiet propose 1 a\nquiet stabilize`);
    expect(scenario.status(1n)).toMatchObject({ commitIndex: 2, stableIndex: 1, appliedIndex: 1 });
    expect(scenario.applied(2n)).toEqual(['1/1', '1/2']);
  });

  test('§10.2.2 pending proposals are batched into one append', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet propose 1 a times=10`);
    expect(scenario.inFlight('appendRequest').map(({ entries }) => entries.length)).toEqual([10, 10]);
  });

  test('§10.2.2 appends are pipelined, and a lost one is noticed and repeated', () => {
    const scenario = new ScriptedCluster(`${THREE}\nelect 1\nquiet propose 1 a\nquiet propose 1 b\nquiet propose 1 c`);
    expect(scenario.inFlight('appendRequest').filter(({ to }) => to === 2n)).toHaveLength(3);
    scenario.run('drop to=2 n=1\nquiet stabilize');
    expect(scenario.terms(2n)).toEqual([1, 1, 1, 1]);
  });
});

describe('Raft thesis §6.4 reads', () => {
  test('a deposed leader answers no read', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nisolate 1\nquiet tick 2 10\nquiet tick 3 10\nelect 2\nquiet read 1\nrun 30`,
    );
    expect(scenario.cluster.answeredReads(1n)).toEqual([]);
    expect(scenario.status(1n).role).not.toBe('leader');
    expect(scenario.status(1n).waitingReads).toBe(0);
  });

  test('a read waits until an entry of the leader’s term is committed', () => {
    const scenario = new ScriptedCluster(`${THREE}\nquiet campaign 1`);
    for (let round = 0; round < 2; round += 1) scenario.run('quiet deliver from=1\nquiet deliver to=1');
    scenario.run('quiet drop\nquiet read 1');
    expect(scenario.status(1n)).toMatchObject({ role: 'leader', commitIndex: 0, waitingReads: 1 });
    expect(scenario.inFlight('heartbeat')).toEqual([]);
    scenario.run('run 2');
    expect(scenario.cluster.answeredReads(1n)).toMatchObject([{ index: 1 }]);
  });

  test('the read index is the commit index at the time of the request', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nquiet propose 1 a\nquiet stabilize\nquiet read 1\nquiet drop\nquiet propose 1 b\nrun 3`,
    );
    expect(scenario.status(1n).commitIndex).toBe(3);
    expect(scenario.cluster.answeredReads(1n)).toMatchObject([{ index: 2 }]);
  });

  test('one round of heartbeats confirms every read that waits', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nquiet read 1\nquiet read 1\nquiet read 2\nquiet drop from=1\nquiet deliver to=1\nquiet drop`,
    );
    scenario.run('quiet tick 1');
    const { length } = scenario.inFlight('heartbeat');
    expect(length).toBe(2);
    scenario.run('quiet stabilize');
    expect(scenario.cluster.answeredReads(1n)).toHaveLength(2);
    expect(scenario.cluster.answeredReads(2n)).toHaveLength(1);
  });

  test('a follower obtains its read index from the leader', () => {
    const scenario = new ScriptedCluster(
      `${THREE}\nelect 1\nquiet propose 1 a\nquiet stabilize\nquiet read 3\nquiet stabilize`,
    );
    expect(scenario.cluster.answeredReads(3n)).toMatchObject([{ index: 2 }]);
  });
});
