/** Rules for durations. All durations of the SDK are in milliseconds. */
import { invalid } from './numbers.ts';
import { invalidArgument } from './quorate-error.ts';

/** The cluster counts TTLs in whole seconds. */
export const TTL_MS_MIN = 1_000;
const WAIT_MS_MIN = 100;

/** Returns advice for a duration that looks like a number of seconds, or else undefined. */
export function secondsHint(ms: unknown, minMs: number = WAIT_MS_MIN): string | undefined {
  if (typeof ms !== 'number' || !(ms > 0 && ms < minMs)) return undefined;
  return `Durations are in milliseconds: for ${ms} s, pass ${Math.round(ms * 1_000)}`;
}

/** Throws INVALID_ARGUMENT unless `ms` is at least 1,000. A shorter TTL of a lease is usually a number of seconds. */
export function checkTtl(name: string, ms: unknown): void {
  if (typeof ms === 'number' && ms >= TTL_MS_MIN) return;
  const error = invalid(`${name} must be at least ${TTL_MS_MIN} ms`, ms);
  const hint = secondsHint(ms, TTL_MS_MIN);
  throw hint === undefined ? error : invalidArgument(`${error.detail}. ${hint}`);
}
