/** From how many keys on a deletion is prepared in slices. In the newest seeds that is nearly every deletion of a range. */
import { LIMITS } from '../../server/node/limits.js';

/** Below it no seed has it: what was found before stays found. */
const FROM_SEED = 4_260_000_000;

export function drawDeletionSliceKeys(seed: number): number {
  return seed >= FROM_SEED ? 1 + (seed % 2) : LIMITS.deletionSliceKeys;
}
