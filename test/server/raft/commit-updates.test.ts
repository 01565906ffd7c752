import { expect, test } from 'vitest';
import { Scene } from './scene.js';

/** Returns a cluster whose leader has committed entry 2 and has not yet notified the followers, which both have it. */
function untold(): Scene {
  const scene = new Scene('cluster voters=(1 2 3)\nelect 1\nquiet stabilize');
  scene.cluster.deferCommitUpdates = true;
  scene.run('quiet propose 1 a\nquiet stabilize');
  return scene;
}

const commits = (scene: Scene): readonly number[] => scene.cluster.running.map((id) => scene.status(id).commitIndex);

test('a deferred commit index update is piggybacked on the next append', () => {
  const scene = untold();
  expect([commits(scene), scene.cluster.raft(1n).hasCommitUpdates]).toEqual([[2, 1, 1], true]);
  scene.run('quiet propose 1 b\nquiet stabilize');
  expect(commits(scene)).toEqual([3, 2, 2]);
});

test('a commit index update is sent separately once it is no longer deferred', () => {
  const scene = untold();
  scene.cluster.deferCommitUpdates = false;
  scene.run('quiet stabilize');
  expect([commits(scene), scene.cluster.raft(1n).hasCommitUpdates]).toEqual([[2, 2, 2], false]);
});

test('a heartbeat delivers a deferred commit index update', () => {
  const scene = untold();
  scene.run('tick 1\nquiet stabilize');
  expect(commits(scene)).toEqual([2, 2, 2]);
});

test('awaitCommit sends the commit index immediately, and only to the waiting follower', () => {
  const scene = untold();
  scene.run('quiet propose 1 b');
  scene.cluster.raft(1n).awaitCommit(2n, 3);
  scene.run('quiet stabilize');
  expect(commits(scene)).toEqual([3, 3, 2]);
});

test('awaitCommit for several entries notifies the follower as soon as the first commits', () => {
  const scene = untold();
  scene.cluster.raft(1n).awaitCommit(2n, 2);
  scene.cluster.raft(1n).awaitCommit(2n, 9);
  scene.run('quiet stabilize');
  expect(commits(scene)).toEqual([2, 2, 1]);
});

test("a follower's ReadIndex request also brings its commit index up to date", () => {
  const scene = untold();
  scene.cluster.requestRead(3n);
  scene.run('quiet stabilize');
  expect(commits(scene)).toEqual([2, 2, 2]);
  expect(scene.status(3n).appliedIndex).toBe(2);
});
