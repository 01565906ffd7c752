/** Intervals at which the leader checkpoints the remaining TTL of long leases. Most are far below the default. */
import { LEASE_CHECKPOINT_MS } from '../../../../server/node/options.ts';
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';

const CHECKPOINT_MS = [LEASE_CHECKPOINT_MS, 150, 600, 2000] as const;

export function drawLeaseCheckpointMs(seed: number): number {
  return pick(streamOf(seed, 'lease checkpoint'), CHECKPOINT_MS);
}
