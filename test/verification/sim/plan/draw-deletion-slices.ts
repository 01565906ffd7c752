/** The number of keys from which a deletion is prepared in slices. In some seeds, nearly every deletion is. */
import { LIMITS } from '../../../../server/node/limits.js';

/** Other seeds keep the default, so that recorded seeds still repeat. Only the first range has clients with leases. */
const SEED_RANGES = [
  [4_240_000_000, 4_250_000_000],
  [4_260_000_000, Infinity],
] as const;

export function drawDeletionSliceKeys(seed: number): number {
  return SEED_RANGES.some(([from, to]) => seed >= from && seed < to) ? 1 + (seed % 2) : LIMITS.deletionSliceKeys;
}
