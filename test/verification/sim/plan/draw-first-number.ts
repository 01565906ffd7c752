/**
 * Draws the cluster's first revision, token and ID. A number above 1 simulates a new bootstrap after an older cluster.
 */
import { streamOf } from '../../../../testing/virtual/draws.ts';

/** Lower seeds always start at 1, so that recorded seeds still reproduce. */
const FROM_SEED = 3_000_000_000;
/** Upper bound of the counters that the older cluster may have reached. */
const COUNTED_MAX = 2 ** 52;

export function drawFirstNumber(seed: number): number {
  const random = streamOf(seed, 'first number');
  const isDrawn = seed >= FROM_SEED && random.below(2) === 0;
  return isDrawn ? 2 + Math.floor((random.below(2 ** 31) / 2 ** 31) * COUNTED_MAX) : 1;
}
