/** Detects durations that were probably meant in seconds. All durations of the SDK are in milliseconds. */
import { type Logger, warnOnce } from '../lib/logger.js';

/** The cluster counts TTLs in whole seconds. */
export const TTL_MS_MIN = 1_000;
const WAIT_MS_MIN = 100;

/** The least plausible value of each option. The `timeout` of a call has none, because callers pass their remaining time. */
const PLAUSIBLE_MS_MIN: ReadonlyMap<string, number> = new Map([
  ['ttl', TTL_MS_MIN],
  ['lockTtl', TTL_MS_MIN],
  ['outageGrace', TTL_MS_MIN],
  ['checkInterval', WAIT_MS_MIN],
  ['connectTimeout', WAIT_MS_MIN],
  ['expectedDuration', TTL_MS_MIN],
  ['jobTimeout', WAIT_MS_MIN],
  ['lockDelay', WAIT_MS_MIN],
  ['progressTimeout', TTL_MS_MIN],
  ['rebalanceDelay', WAIT_MS_MIN],
  ['schemaTimeout', WAIT_MS_MIN],
  ['shutdownTimeout', WAIT_MS_MIN],
  ['stopTimeout', WAIT_MS_MIN],
]);

/** Returns advice for a duration that looks like a number of seconds, or else undefined. */
export function secondsHint(ms: unknown, minMs: number = WAIT_MS_MIN): string | undefined {
  if (typeof ms !== 'number' || !(ms > 0 && ms < minMs)) return undefined;
  return `Durations are in milliseconds: for ${ms} s, pass ${Math.round(ms * 1_000)}`;
}

/** Logs one warning for each option name whose value looks like seconds. */
export function warnIfSeconds(logger: Logger, method: string, name: string, ms: unknown): void {
  const hint = secondsHint(ms, PLAUSIBLE_MS_MIN.get(name));
  if (hint !== undefined)
    warnOnce(logger, `${name} in seconds`, `the ${name} of ${method} is ${String(ms)} ms. ${hint}`);
}

/** Applies `warnIfSeconds` to the durations among the `known` options. */
export function checkDurations(logger: Logger, method: string, given: object, known: object): void {
  for (const name in given) {
    if (PLAUSIBLE_MS_MIN.has(name) && name in known) warnIfSeconds(logger, method, name, Reflect.get(given, name));
  }
}
