import { expect, test } from 'vitest';
import { ScriptedCluster } from './scripted-cluster.ts';

/** Returns a cluster whose leader has committed entry 2 and has not yet notified the followers, which both have it. */
function withDeferredCommit(): ScriptedCluster {
  const scenario = new ScriptedCluster('cluster voters=(1 2 3)\nelect 1\nquiet stabilize');
  scenario.cluster.deferCommitUpdates = true;
  scenario.run('quiet propose 1 a\nquiet stabilize');
  return scenario;
}

const commits = (scenario: ScriptedCluster): readonly number[] =>
  scenario.cluster.running.map((id) => scenario.status(id).commitIndex);

test('the leader piggybacks a new commit index on the next append instead of sending an extra message', () => {
  const scenario = withDeferredCommit();
  expect([commits(scenario), scenario.cluster.raft(1n).hasCommitUpdates]).toEqual([[2, 1, 1], true]);
  scenario.run('quiet propose 1 b\nquiet stabilize');
  expect(commits(scenario)).toEqual([3, 2, 2]);
});

test('the leader sends a deferred commit index without a new proposal once piggybacking is turned off', () => {
  const scenario = withDeferredCommit();
  scenario.cluster.deferCommitUpdates = false;
  scenario.run('quiet stabilize');
  expect([commits(scenario), scenario.cluster.raft(1n).hasCommitUpdates]).toEqual([[2, 2, 2], false]);
});

test('a heartbeat delivers a new commit index that no append has carried to the followers yet', () => {
  const scenario = withDeferredCommit();
  scenario.run('tick 1\nquiet stabilize');
  expect(commits(scenario)).toEqual([2, 2, 2]);
});

test('the leader sends a new commit index at once to a follower that awaits it, and defers it for the others', () => {
  const scenario = withDeferredCommit();
  scenario.run('quiet propose 1 b');
  scenario.cluster.raft(1n).awaitCommit(2n, 3);
  scenario.run('quiet stabilize');
  expect(commits(scenario)).toEqual([3, 3, 2]);
});

test('a follower that awaits several log indexes is sent the commit index as soon as the lowest one commits', () => {
  const scenario = withDeferredCommit();
  scenario.cluster.raft(1n).awaitCommit(2n, 2);
  scenario.cluster.raft(1n).awaitCommit(2n, 9);
  scenario.run('quiet stabilize');
  expect(commits(scenario)).toEqual([2, 2, 1]);
});

test("a follower's ReadIndex request also brings its commit index up to date", () => {
  const scenario = withDeferredCommit();
  scenario.cluster.requestRead(3n);
  scenario.run('quiet stabilize');
  expect(commits(scenario)).toEqual([2, 2, 2]);
  expect(scenario.status(3n).appliedIndex).toBe(2);
});

test('the leader commits nothing on an acknowledgement beyond its log, which a restored 0.5.0 follower sends', () => {
  const scenario = withDeferredCommit();
  scenario.run('quiet propose 1 b');
  const leader = scenario.cluster.raft(1n);
  const response = {
    type: 'appendResponse',
    to: 1n,
    term: leader.term,
    accepted: true,
    hintIndex: 0,
    hintTerm: 0,
  } as const;
  for (const from of [2n, 3n]) leader.step({ ...response, from, index: 9 });
  expect(leader.commitIndex).toBe(2);
  scenario.run('quiet stabilize');
  expect([leader.commitIndex, scenario.status(2n).lastIndex]).toEqual([3, 3]);
});
