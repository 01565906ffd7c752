/** Rules for durations. All durations of the SDK are in milliseconds. */

/** The cluster counts TTLs in whole seconds. */
export const TTL_MS_MIN = 1_000;
const WAIT_MS_MIN = 100;

/** Returns advice for a duration that looks like a number of seconds, or else undefined. */
export function secondsHint(ms: unknown, minMs: number = WAIT_MS_MIN): string | undefined {
  if (typeof ms !== 'number' || !(ms > 0 && ms < minMs)) return undefined;
  return `Durations are in milliseconds: for ${ms} s, pass ${Math.round(ms * 1_000)}`;
}
