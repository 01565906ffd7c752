/** Where the numbers of a run's cluster begin: in half of the newest seeds it was founded anew after an older one. */
import { streamOf } from './draws.js';

/** Below it no seed has it: what was found before stays found. */
const FROM_SEED = 3_000_000_000;
/** So many numbers stand for all that the older cluster can have counted. */
const COUNTED_MAX = 2 ** 52;

export function drawFirstNumber(seed: number): number {
  const random = streamOf(seed, 'first number');
  const isDrawn = seed >= FROM_SEED && random.below(2) === 0;
  return isDrawn ? 2 + Math.floor((random.below(2 ** 31) / 2 ** 31) * COUNTED_MAX) : 1;
}
