/** Session TTLs. Most are so short that a session expires while its client is paused or disconnected. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { isDrillSeed } from './draw-failover.ts';

const DEFAULT_MS = 300_000;
const SESSION_TTL_MS = [3000, 3000, 3000, 20_000, DEFAULT_MS] as const;

export function drawSessionTtlMs(seed: number): number {
  return isDrillSeed(seed) ? DEFAULT_MS : pick(streamOf(seed, 'session ttl'), SESSION_TTL_MS);
}
