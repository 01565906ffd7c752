/** The client's source of randomness, such as for retry jitter. Tests can supply a seeded one to be deterministic. */
export interface Random {
  /** Returns a uniformly distributed integer in [0, bound). `bound` is at least 1. */
  below(bound: number): number;
}

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };
