/** The number of keys from which a deletion is prepared in slices. In some seeds, nearly every deletion is. */
import { LIMITS } from '../../../../server/node/limits.ts';

/** Other seeds keep the default, so that recorded seeds still repeat. Only the first range has clients with leases. */
export const LEASE_SLICE_SEEDS = { from: 4_240_000_000, to: 4_250_000_000 } as const;
export const DISK_SLICE_SEEDS = { from: 4_260_000_000, to: Infinity } as const;

export function drawDeletionSliceKeys(seed: number): number {
  const isSliced = [LEASE_SLICE_SEEDS, DISK_SLICE_SEEDS].some(({ from, to }) => seed >= from && seed < to);
  return isSliced ? 1 + (seed % 2) : LIMITS.deletionSliceKeys;
}
