/** Draws the storage quota of a run's members. It is small enough to be reached, so that the cluster rejects puts. */
import { hasOnlyWriters } from './draw-disk-loss.ts';
import { longTail, streamOf } from '../../../../testing/virtual/draws.ts';

/** Lower seeds have no quota, so that recorded seeds still reproduce. */
export const QUOTA_FROM_SEED = 4_200_000_000;

/** Returns the quota in bytes, or 0 for no quota. */
export function drawQuotaBytes(seed: number): number {
  const random = streamOf(seed, 'quota');
  const isDrawn = seed >= QUOTA_FROM_SEED && !hasOnlyWriters(seed) && random.below(2) === 0;
  return isDrawn ? 2_000 + Math.floor(longTail(random, 0, 10_000)) : 0;
}
