/**
 * The seed and length of random tests. By default they are fixed, so that CI is deterministic. QUORATE_EXPLORE=1, which
 * `npm run explore` sets, uses a new seed and more runs. QUORATE_SEED and QUORATE_RUNS reproduce a failure.
 */
export const isExploring = process.env['QUORATE_EXPLORE'] === '1';

export function firstSeed(): number {
  const repeated = process.env['QUORATE_SEED'];
  if (repeated !== undefined) return Number(repeated);
  return isExploring ? Date.now() % 1_000_000_000 : 1;
}

/** Returns the number of iterations of a random test: `always` by default, and `exploring` in exploration mode. */
export function runs({ always, exploring }: { readonly always: number; readonly exploring: number }): number {
  return Number(process.env['QUORATE_RUNS'] ?? (isExploring ? exploring : always));
}
