/** A running cluster that records its members' serving states, with helpers for load and slow members. */
import type { ServingState } from '../../../../server/member/member.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../node-cluster.ts';
import { put } from '../requests.ts';

export async function observedCluster(size = 3, options: ClusterOptions = {}) {
  const cluster = new NodeCluster(size, options);
  const { clock } = cluster;
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await clock.advance(1000);
  const changes: ServingState[] = [];
  const readiness: boolean[] = [];
  for (const { kv } of cluster.running) {
    kv.onServingChange((state) => changes.push(state));
    kv.onReadyChange((isReady) => readiness.push(isReady));
  }
  const [follower = leader, other = leader] = cluster.followers();
  const every = (ms: number, action: () => void): void => {
    action();
    clock.setTimer(() => every(ms, action), ms);
  };
  const writeEvery = (ms: number): void => every(ms, () => void other.kv.put(put('k', 'v')).catch(() => undefined));
  const setSyncMs = ({ node }: RunningMember, ms: number): void => {
    cluster.probe(node.id).beforeSync = () => new Promise((resolve) => void clock.setTimer(resolve, ms));
  };
  return { cluster, clock, leader, follower, other, changes, readiness, every, writeEvery, setSyncMs };
}
