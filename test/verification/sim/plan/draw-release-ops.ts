/** Decides whether SDK holders release their grants in transactions (`releaseOp`), and read with them (`read`). */

/** Other seeds release only with separate requests, so that recorded seeds still reproduce. */
export const RELEASE_OP_SEEDS = { from: 870_000_000, to: 880_000_000 } as const;

export function hasReleaseOps(seed: number): boolean {
  return seed >= RELEASE_OP_SEEDS.from && seed < RELEASE_OP_SEEDS.to;
}

export const GRANT_READ_SEEDS_FROM = 875_000_000;

export function hasGrantReads(seed: number): boolean {
  return seed >= GRANT_READ_SEEDS_FROM && hasReleaseOps(seed);
}
