/** The quota of every member of a run. Half of the newest seeds have one that is met: then the cluster refuses puts until there is room. */
import { hasOnlyWriters } from './draw-disk-loss.js';
import { longTail, streamOf } from './draws.js';

/** Below it no seed has it: what was found before stays found. */
const FROM_SEED = 4_200_000_000;

/** 0: none. */
export function drawQuotaBytes(seed: number): number {
  const random = streamOf(seed, 'quota');
  const isDrawn = seed >= FROM_SEED && !hasOnlyWriters(seed) && random.below(2) === 0;
  return isDrawn ? 2_000 + Math.floor(longTail(random, 0, 10_000)) : 0;
}
