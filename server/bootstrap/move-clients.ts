/**
 * Moves the streams of a crowded member to the other members before a shutdown. If they all ended at once, the last
 * clients to reconnect would lose their leases. See contributing/adr/0050-move-clients-before-shutdown.md.
 */
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { Heartbeats } from '../rpc/call/heartbeats.ts';

/** The number of streams that can reconnect together: about 80 clients with a lock and a watch. */
export const MOVING_STREAMS_MAX = 250;
/** Below the 30 s after which Kubernetes, by default, follows SIGTERM with SIGKILL. */
export const MOVE_MS_MAX = 22_000;
/** If no stream leaves for this long, the clients have no other member, as when the whole cluster stops. */
const NO_PROGRESS_MS = 3_000;
const POLL_MS = 50;

export interface MoveDeps {
  readonly heartbeats: Pick<Heartbeats, 'streamCount' | 'announceStop'>;
  readonly node: Pick<RaftNode, 'status' | 'handOver'>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info'>;
}

/** The member keeps serving each stream until its client has opened one at another member. */
export async function moveClients({ heartbeats, node, clock, logger }: MoveDeps): Promise<void> {
  if (heartbeats.streamCount <= MOVING_STREAMS_MAX || node.status().conf.voters.length === 1) return;
  const endAt = clock.now() + MOVE_MS_MAX;
  logger.info('moving clients to other members', { streams: heartbeats.streamCount });
  // A supervisor may kill the process during the move, which must not cause an election.
  await node.handOver();
  let fewest = Infinity;
  let giveUpAt = endAt;
  while (heartbeats.streamCount > MOVING_STREAMS_MAX) {
    if (heartbeats.streamCount < fewest) {
      fewest = heartbeats.streamCount;
      giveUpAt = Math.min(endAt, clock.now() + NO_PROGRESS_MS);
    }
    if (clock.now() >= giveUpAt) return;
    heartbeats.announceStop(MOVING_STREAMS_MAX);
    await new Promise<void>((resolve) => clock.setTimer(resolve, POLL_MS));
  }
}
