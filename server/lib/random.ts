/** The only source of randomness for a member's decisions. It is injected, so that one seed reproduces a whole run. */
export interface Random {
  /** Returns a uniform integer in [0, bound). `bound` must be from 1 to 2^32. */
  below(bound: number): number;
}

/** Returns a mulberry32 generator (32 bits of state). It suits timeout jitter and fault injection, but not secrets. */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  const next = (): number => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return (mixed ^ (mixed >>> 14)) >>> 0;
  };
  return { below: (bound) => Math.floor((next() / 0x1_0000_0000) * bound) };
}
