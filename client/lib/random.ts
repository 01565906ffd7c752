/** The client's source of randomness, such as for retry jitter. Tests can supply a seeded one to be deterministic. */
export interface Random {
  /** Returns a uniformly distributed integer in [0, bound). `bound` is at least 1. */
  below(bound: number): number;
  /**
   * The source of the IDs of leases, lock requests, jobs and other records. No two clients may draw the same sequence
   * from it. Default: a secure generator, so only a deterministic simulation sets this.
   */
  readonly ids?: Random;
}

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };

const WORD_BYTES = 4;

/** Returns a random ID of `words` 32-bit words, in hex. */
export function randomId(random: Random, words: number): string {
  const { ids = random } = random;
  const bytes = Buffer.allocUnsafe(words * WORD_BYTES);
  for (let at = 0; at < bytes.length; at += WORD_BYTES) bytes.writeUInt32BE(ids.below(2 ** 32), at);
  return bytes.toString('hex');
}
