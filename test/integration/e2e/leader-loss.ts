/** Measures the write outage when the leader crashes, and when it shuts down gracefully. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../../server/lib/random.ts';
import type { Cluster } from '../../harness/cluster.ts';
import type { ProcessExit } from '../../harness/process.ts';
import { Probes } from './probes.ts';

/** Time for the probe writes to get going. The random jitter avoids a fixed phase relative to Raft's ticks. */
const warmUpMs = 500;
const jitterMs = 500;
/** How long to keep measuring after the leader has exited, to catch delayed effects of its shutdown. */
const aftermathMs = 1_500;

/**
 * Kills the leader of a stable cluster, and restarts it once writes resume. Returns the time in ms from the kill until
 * a write sent after the kill is acknowledged.
 */
export async function measureLeaderDeath(cluster: Cluster, random: Random): Promise<number> {
  const { leader, followers } = await cluster.untilSettled();
  const probes = new Probes(cluster.members);
  await delay(warmUpMs + random.below(jitterMs));
  probes.aim(followers);
  const killedMs = leader.kill();
  const { endMs } = await probes.untilAcknowledged(killedMs).finally(() => probes.stop());
  await leader.exited();
  await leader.start();
  return endMs - killedMs;
}

export interface Shutdown {
  readonly exit: ProcessExit | undefined;
  /** Time from SIGTERM until the process exits. */
  readonly exitMs: number;
  /** The longest gap between acknowledged writes after SIGTERM. */
  readonly longestGapMs: number;
}

/** Stops the leader of a stable cluster with SIGTERM and measures the effect on writes. Does not restart it. */
export async function measureLeaderShutdown(cluster: Cluster): Promise<Shutdown> {
  const { leader, followers } = await cluster.untilSettled();
  const probes = new Probes(followers);
  await delay(warmUpMs);
  const signalMs = performance.now();
  const exit = await leader.stop();
  const exitMs = performance.now() - signalMs;
  await delay(aftermathMs);
  await probes.untilAcknowledged(performance.now()).finally(() => probes.stop());
  const ends = probes.acknowledged.map(({ endMs }) => endMs).filter((endMs) => endMs > signalMs);
  const gaps = ends.map((endMs, index) => endMs - (ends[index - 1] ?? signalMs));
  return { exit, exitMs, longestGapMs: Math.max(...gaps) };
}
