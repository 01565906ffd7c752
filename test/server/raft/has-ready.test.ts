import { expect, test } from 'vitest';
import { settle } from './raft-cluster.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

test('Raft.ready() returns nothing whenever hasReady is false', () => {
  const { cluster } = new ScriptedCluster('cluster voters=(1 2 3) learners=(4)');
  let idleTicks = 0;
  let readyTicks = 0;
  for (let tick = 0; tick < 200; tick += 1) {
    // Crash a voter midway, so that the test also covers elections.
    if (tick === 100) cluster.crash(1n);
    for (const id of cluster.running) {
      cluster.tick(id);
      const raft = cluster.raft(id);
      if (raft.hasReady) {
        readyTicks += 1;
        settle(cluster, 1000);
      } else {
        idleTicks += 1;
        expect(raft.ready()).toBeUndefined();
      }
    }
  }
  expect(idleTicks).toBeGreaterThan(100);
  expect(readyTicks).toBeGreaterThan(100);
});
