/** The client's source of randomness, such as for retry jitter. Tests can supply a seeded one to be deterministic. */
export interface Random {
  /** Returns a uniformly distributed integer in [0, bound). `bound` is at least 1. */
  below(bound: number): number;
}

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };

const WORD_BYTES = 4;

/** Returns a random ID of `words` 32-bit words, in hex. */
export function randomId(random: Random, words: number): string {
  const bytes = Buffer.allocUnsafe(words * WORD_BYTES);
  for (let at = 0; at < bytes.length; at += WORD_BYTES) bytes.writeUInt32BE(random.below(2 ** 32), at);
  return bytes.toString('hex');
}
