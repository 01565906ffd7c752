/** Validates numeric arguments at run time. Each check throws INVALID_ARGUMENT and names the value. */
import { type ErrorFacts, invalidArgument, type QuorateError } from './quorate-error.ts';

export const UINT32_MAX = 2 ** 32 - 1;
export const INT32_MIN = -(2 ** 31);
export const INT32_MAX = 2 ** 31 - 1;

/** Checks that `ms` is a positive duration in milliseconds. Infinity is allowed. */
export function checkMs(name: string, ms: unknown): void {
  if (!(typeof ms === 'number' && ms > 0)) throw invalid(`${name} must be above 0, in milliseconds`, ms);
}

export function checkInteger(name: string, value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): void {
  if (Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max) return;
  const range = max === Number.MAX_SAFE_INTEGER ? `from ${min}` : `from ${min} to ${max}`;
  throw invalid(`${name} must be a whole number ${range}`, value);
}

/** Returns `now + timeout`. A timeout of 0 or less is valid, because callers pass their remaining time. */
export function deadlineAfter(now: number, timeout: unknown): number {
  if (typeof timeout === 'number' && !Number.isNaN(timeout)) return now + timeout;
  throw invalid('timeout must be a number of milliseconds', timeout);
}

/** Returns an INVALID_ARGUMENT error that states the broken `rule` and shows the value. */
export function invalid(rule: string, value: unknown, facts?: ErrorFacts): QuorateError {
  const shown = typeof value === 'string' ? JSON.stringify(value) : String('toString' in Object(value) ? value : {});
  return invalidArgument(`${rule}, not ${shown}`, facts);
}
