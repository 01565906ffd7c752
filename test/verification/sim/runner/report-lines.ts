/** Formats plans and run results for the terminal. */
import type { Plan } from '../plan/plan-types.ts';
import type { SeedResult } from './seed-result.ts';

/** Describes a failed run. `again` is the command that reproduces it. */
export function failureText({ plan, violation }: SeedResult, again: string): string {
  if (violation === undefined) return `seed ${plan.seed}: no violation`;
  const { checker, message, atMs } = violation;
  return `seed ${plan.seed} FAILED at ${Math.round(atMs)} virtual ms: ${checker}: ${message}\n  again: ${again}`;
}

/** Returns the last line of a trace: the hash and the verdict, which are the same on every machine. */
export function verdictLine({ traceHash, violation }: SeedResult): string {
  if (violation === undefined) return `hash ${traceHash}: no violation`;
  return `hash ${traceHash}: VIOLATION of ${violation.checker}: ${violation.message}`;
}

/** Formats a plan as one line of name=value pairs. */
export function planLine({ faults, ...sizes }: Plan): string {
  return Object.entries({ ...sizes, ...faults })
    .map(([name, value]) => `${name}=${value}`)
    .join(' ');
}
