/** Exponential retry backoff with full jitter, so that clients that fail together do not retry together. */
import type { Random } from '../lib/random.js';

export const BACKOFF_BASE_MS = 50;
export const BACKOFF_CAP_MS = 1_000;

/** Returns a random delay of up to 50 ms after failed attempt 1. The limit doubles per attempt, up to 1 s. */
export function backoffMs(attempt: number, random: Random): number {
  const limit = Math.min(BACKOFF_CAP_MS, BACKOFF_BASE_MS * 2 ** Math.min(attempt - 1, 10));
  return random.below(limit + 1);
}
