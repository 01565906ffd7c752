/** Transfers leadership to the most up-to-date voter, for example before the leader shuts down. */
import type { Raft } from '../raft/raft.ts';
import type { NodeId } from '../raft/types.ts';
import type { NodeDeps } from './node-deps.ts';

export interface HandOverSteps {
  readonly transfer: (to: NodeId) => void;
  readonly wasSlow: (peer: NodeId) => boolean;
  /** Resolves when `holds` returns true or after `timeoutMs`. */
  readonly until: (holds: () => boolean, timeoutMs: number) => Promise<void>;
}

/** If this member leads, transfers leadership. Resolves when another member leads, or after a timeout. */
export async function handOver(
  raft: Raft,
  { options, logger }: Pick<NodeDeps, 'options' | 'logger'>,
  { transfer, wasSlow, until }: HandOverSteps,
): Promise<void> {
  if (raft.role !== 'leader' || raft.conf.voters.length === 1) return;
  // Only an active peer can be the successor, but each CheckQuorum marks all peers inactive. So wait for the next
  // heartbeat responses if necessary.
  await until(() => successorOf(raft, wasSlow) !== undefined, 2 * options.heartbeatMs);
  const to = successorOf(raft, wasSlow);
  if (to === undefined) return;
  logger.info('transferring leadership', { to });
  transfer(to);
  await until(() => raft.role !== 'leader' && raft.leader !== 0n, options.electionMs);
}

/** Returns the recently active voter with the highest match index. Slow voters come last. */
function successorOf(raft: Raft, wasSlow: HandOverSteps['wasSlow']): NodeId | undefined {
  const { peers, conf, id } = raft.status();
  const others = peers.filter((peer) => peer.id !== id && conf.voters.includes(peer.id) && peer.recentActive);
  return others.sort((a, b) => Number(wasSlow(a.id)) - Number(wasSlow(b.id)) || b.match - a.match)[0]?.id;
}
