/**
 * The seed and length of random tests. By default they are fixed, so that CI is deterministic. QUORATE_NIGHTLY=1, which
 * `npm run test:nightly` sets, uses a new seed and more runs. QUORATE_SEED and QUORATE_RUNS reproduce a failure.
 * QUORATE_EXPLORE is an older name of the first variable.
 */
export const isNightly = (process.env['QUORATE_NIGHTLY'] ?? process.env['QUORATE_EXPLORE']) === '1';

export function firstSeed(): number {
  const repeated = process.env['QUORATE_SEED'];
  if (repeated !== undefined) return Number(repeated);
  return isNightly ? Date.now() % 1_000_000_000 : 1;
}

/** Returns the number of iterations of a random test: `always` by default, and `nightly` in the nightly search. */
export function runs({ always, nightly }: { readonly always: number; readonly nightly: number }): number {
  return Number(process.env['QUORATE_RUNS'] ?? (isNightly ? nightly : always));
}
