/** Exponential retry backoff with full jitter, so that clients that fail together do not retry together. */
import type { Random } from '../lib/random.js';

export const BACKOFF_BASE_MS = 50;
export const BACKOFF_CAP_MS = 1_000;
const OPTIONAL_PAUSE_MS_MAX = 60_000;

/** Returns a random delay of up to 50 ms after failed attempt 1. The limit doubles per attempt, up to 1 s. */
export function backoffMs(attempt: number, random: Random): number {
  const limit = Math.min(BACKOFF_CAP_MS, BACKOFF_BASE_MS * 2 ** Math.min(attempt - 1, 10));
  return random.below(limit + 1);
}

/** Returns the delay before a reconnect: none after the first failure, and then exponential backoff. */
export function reconnectPauseMs(failures: number, random: Random): number {
  return failures === 1 ? 0 : backoffMs(failures - 1, random);
}

/** Shortens a backoff for a deadline, but at most tenfold, because many clients may have that deadline at once. */
export function shortened(pauseMs: number, delayMsMax = Infinity): number {
  return Math.max(pauseMs / 10, Math.min(pauseMs, delayMsMax));
}

/** Returns the delay after `failures` attempts to open a stream that is only an optimization. */
export function optionalPauseMs(failures: number): number {
  return Math.min(OPTIONAL_PAUSE_MS_MAX, BACKOFF_CAP_MS * 2 ** (failures - 1));
}
