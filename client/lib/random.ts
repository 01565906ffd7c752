/** The client's source of randomness, such as for retry jitter. Tests can supply a seeded one to be deterministic. */
export interface Random {
  /** Returns a uniformly distributed integer in [0, bound). `bound` is at least 1. */
  below(bound: number): number;
  /** Determines all IDs, also those of leases, in a simulation. No two clients may draw the same sequence from it. */
  readonly ids?: Random;
  /** @internal The source of lease IDs. Default: `ids`. */
  readonly leaseIds?: Random;
}

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };

/**
 * Returns a client's sources for its `random` option. Two clients with the same lease ID and request ID would hold a lock
 * together. So lease IDs come from `secure`, and so do the other IDs if the option returns a constant.
 */
export function clientRandom(option: Random | undefined, secure: Random): Random {
  if (option === undefined) return { ...systemRandom, ids: secure };
  if (option.ids !== undefined) return option;
  let previous: number | undefined;
  const unlessRepeated = (bound: number): number => {
    const drawn = option.below(bound);
    if (drawn === previous) return secure.below(bound);
    previous = drawn;
    return drawn;
  };
  return { below: (bound) => option.below(bound), ids: { below: unlessRepeated }, leaseIds: secure };
}

const WORD_BYTES = 4;

/** Returns a random ID of `words` 32-bit words, in hex. */
export function randomId(random: Random, words: number): string {
  const { ids = random } = random;
  const bytes = Buffer.allocUnsafe(words * WORD_BYTES);
  for (let at = 0; at < bytes.length; at += WORD_BYTES) bytes.writeUInt32BE(ids.below(2 ** 32), at);
  return bytes.toString('hex');
}
