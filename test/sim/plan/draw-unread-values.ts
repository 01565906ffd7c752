/** Which values a member leaves on the disk when it starts. Half of the newest seeds have such: all of them, or the longer ones. */
import { LIMITS } from '../../../server/node/limits.js';
import { streamOf } from './draws.js';

/** Below it no seed has it: what was found before stays found. */
const FROM_SEED = 4_250_000_000;
const LENGTHS = [0, 0, 8];

export function drawValueBytesMax(seed: number): number {
  const random = streamOf(seed, 'unread values');
  const isDrawn = seed >= FROM_SEED && random.below(2) === 0;
  return isDrawn ? (LENGTHS[random.below(LENGTHS.length)] ?? 0) : LIMITS.rebuiltValueBytesMax;
}
