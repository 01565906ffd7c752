/** Exponential backoff. `backoffDelayMs` computes every delay that grows with the number of failures. */
import type { Random } from '../lib/random.ts';

export interface BackoffPolicy {
  /** The delay after the first failure, before jitter. */
  readonly baseMs: number;
  /** The longest delay, before jitter. */
  readonly maxMs: number;
  /** The factor by which each further failure multiplies the delay. Default: 2. */
  readonly growth?: number;
  readonly jitter?: undefined;
}

/** Jitter keeps clients that fail together from retrying together. It needs delays in whole milliseconds. */
export interface JitteredBackoffPolicy extends Omit<BackoffPolicy, 'jitter'> {
  /** `full` draws a time between 0 and the delay. `addHalf` adds up to half of the delay. */
  readonly jitter: 'full' | 'addHalf';
}

/** Keeps the factor finite, because a `baseMs` of 0 times Infinity is NaN. */
const EXPONENT_MAX = 100;

/** Returns the delay after `failures` failures in a row, counted from 1. A policy with jitter draws one random number. */
export function backoffDelayMs(policy: BackoffPolicy, failures: number): number;
export function backoffDelayMs(policy: JitteredBackoffPolicy, failures: number, random: Random): number;
export function backoffDelayMs(
  { baseMs, maxMs, growth = 2, jitter }: BackoffPolicy | JitteredBackoffPolicy,
  failures: number,
  random?: Random,
): number {
  const delayMs = Math.min(maxMs, baseMs * growth ** Math.min(failures - 1, EXPONENT_MAX));
  if (random === undefined) return delayMs;
  return jitter === 'full' ? random.below(delayMs + 1) : delayMs + random.below(Math.floor(delayMs / 2) + 1);
}

export const BACKOFF_CAP_MS = 1_000;
const RETRY: JitteredBackoffPolicy = { baseMs: 50, maxMs: BACKOFF_CAP_MS, jitter: 'full' };
const OPTIONAL_STREAM: BackoffPolicy = { baseMs: 1_000, maxMs: 60_000 };

/** Returns a random delay of up to 50 ms after failed attempt 1. The limit doubles per attempt, up to 1 s. */
export function backoffMs(attempt: number, random: Random): number {
  return backoffDelayMs(RETRY, attempt, random);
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
  return backoffDelayMs(OPTIONAL_STREAM, failures);
}
