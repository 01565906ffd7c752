/**
 * A cluster that continues the data of another one names that predecessor in its own ID, so every response header and
 * peer handshake carries the relation. The upper 32 bits repeat the predecessor's lower 32 bits, the next 31 bits are
 * random, and the last bit is set by `--force-new-cluster`. Unrelated IDs match with a probability of 2^-32.
 */
export type Succession = 'restored' | 'forced';

/** Returns the ID of a cluster that continues the data of `predecessor`. It uses the lower 31 bits of `random`. */
export function successorId(predecessor: bigint, succession: Succession, random: bigint): bigint {
  const own = BigInt.asUintN(31, random) || 1n;
  return (BigInt.asUintN(32, predecessor) << 32n) | (own << 1n) | (succession === 'forced' ? 1n : 0n);
}

/** Returns how the cluster `clusterId` was made from `predecessor`, or undefined if it is not its direct successor. */
export function successionOf(clusterId: bigint, predecessor: bigint): Succession | undefined {
  if (clusterId === predecessor || clusterId >> 32n !== BigInt.asUintN(32, predecessor)) return undefined;
  return (clusterId & 1n) === 1n ? 'forced' : 'restored';
}
