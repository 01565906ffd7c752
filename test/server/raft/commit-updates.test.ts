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

test('news of the commit index may wait for the next append, which brings it', () => {
  const scene = untold();
  expect([commits(scene), scene.cluster.raft(1n).hasCommitUpdates]).toEqual([[2, 1, 1], true]);
  scene.run('quiet propose 1 b\nquiet stabilize');
  expect(commits(scene)).toEqual([3, 2, 2]);
});

test('news that is not held back any more goes alone, and then there is none', () => {
  const scene = untold();
  scene.cluster.deferCommitUpdates = false;
  scene.run('quiet stabilize');
  expect([commits(scene), scene.cluster.raft(1n).hasCommitUpdates]).toEqual([[2, 2, 2], false]);
});

test('a heartbeat brings the news to whoever still lacks it', () => {
  const scene = untold();
  scene.run('tick 1\nquiet stabilize');
  expect(commits(scene)).toEqual([2, 2, 2]);
});

test('whoever awaits an entry is told as soon as it is committed, and nobody else', () => {
  const scene = untold();
  scene.run('quiet propose 1 b');
  scene.cluster.raft(1n).awaitCommit(2n, 3);
  scene.run('quiet stabilize');
  expect(commits(scene)).toEqual([3, 3, 2]);
});

test('whoever awaits several entries is told of the first as soon as that is committed', () => {
  const scene = untold();
  scene.cluster.raft(1n).awaitCommit(2n, 2);
  scene.cluster.raft(1n).awaitCommit(2n, 9);
  scene.run('quiet stabilize');
  expect(commits(scene)).toEqual([2, 2, 1]);
});

test('a follower that reads is told what is committed with the answer', () => {
  const scene = untold();
  scene.cluster.requestRead(3n);
  scene.run('quiet stabilize');
  expect(commits(scene)).toEqual([2, 2, 2]);
  expect(scene.status(3n).appliedIndex).toBe(2);
});
