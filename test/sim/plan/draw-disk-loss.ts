/** Whether disks are lost for good in a run. Such a run changes its members by the commands of the product, which one release knows. */
import { between, streamOf } from './draws.js';
import type { Plan } from './plan-types.js';

/** Below it no seed has it: what was found before stays found. */
const FROM_SEED = 2_000_000_000;
/**
 * From here on every seed has it, and nobody is beside but writers: disks, members and quorums decide there, and such a
 * run takes a third of the time.
 */
const ONLY_WRITERS_FROM_SEED = 4_250_000_000;

export function hasOnlyWriters(seed: number): boolean {
  return seed >= ONLY_WRITERS_FROM_SEED;
}

export function drawDiskLoss(seed: number, faults: Plan['faults']): Plan['faults'] {
  const random = streamOf(seed, 'disk loss');
  const isWanted = hasOnlyWriters(seed) || (seed >= FROM_SEED && random.below(2) === 0);
  const isDrawn = isWanted && faults.releaseChange === undefined;
  return isDrawn ? { ...faults, diskLoss: between(random, 0.1, 1) } : faults;
}
