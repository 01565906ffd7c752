/** Session TTLs. Most are so short that a session expires while its client is paused or disconnected. */
import { pick, streamOf } from '../../../../testing/virtual/draws.js';

const SESSION_TTL_MS = [3000, 3000, 3000, 20_000, 300_000] as const;

export function drawSessionTtlMs(seed: number): number {
  return pick(streamOf(seed, 'session ttl'), SESSION_TTL_MS);
}
