/**
 * Staggers claims, so that hundreds of instances do not compete for each slot. The instance that ran last claims at
 * once, and the others after a random delay. If that instance is gone, the run is late by this delay.
 */
import type { Random } from '../lib/random.js';

const OTHERS_AFTER_MS = 300;
const OTHERS_WITHIN_MS = 500;

/** Returns the claim delay for an instance that did not run the previous slot. */
export function claimDelayMs(random: Random): number {
  return OTHERS_AFTER_MS + random.below(OTHERS_WITHIN_MS);
}
