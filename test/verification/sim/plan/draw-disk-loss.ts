/**
 * Decides whether a run has permanent disk loss. Such runs change membership through the admin API, which the older
 * simulated release lacks, so they never mix releases.
 */
import { between, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from './plan-types.ts';

/** Lower seeds have no disk loss, so that recorded seeds still reproduce. */
const FROM_SEED = 2_000_000_000;
/**
 * From this seed on, every run has disk loss and only key-value clients. Such a run concentrates on disks, membership
 * and quorums, and takes a third of the time.
 */
export const ONLY_WRITERS_FROM_SEED = 4_250_000_000;

export function hasOnlyWriters(seed: number): boolean {
  return seed >= ONLY_WRITERS_FROM_SEED;
}

export function drawDiskLoss(seed: number, faults: Plan['faults']): Plan['faults'] {
  const random = streamOf(seed, 'disk loss');
  const isWanted = hasOnlyWriters(seed) || (seed >= FROM_SEED && random.below(2) === 0);
  const isDrawn = isWanted && faults.releaseChange === undefined;
  return isDrawn ? { ...faults, diskLoss: between(random, 0.1, 1) } : faults;
}
