/** The bounds of key ranges in etcd's API. */

/** A zero byte. As `range_end` it means no upper bound, and as `key` it is the lowest possible key. */
export const BOUNDLESS: Buffer = Buffer.of(0);

export interface WireRange {
  readonly key: Buffer;
  /** The exclusive end of the range. Empty for a single key. */
  readonly rangeEnd: Buffer;
}

/** Returns the range of all keys with the prefix. An empty prefix selects every key. */
export function prefixRange(prefix: Uint8Array): WireRange {
  return { key: prefix.length === 0 ? BOUNDLESS : Buffer.from(prefix), rangeEnd: endOfPrefix(prefix) };
}

/** Returns the smallest key that is greater than `key`. */
export function keyAfter(key: Uint8Array): Buffer {
  return Buffer.concat([key, Buffer.from([0])]);
}

/** Returns the smallest key that is greater than every key with the prefix, or BOUNDLESS if there is none. */
export function endOfPrefix(prefix: Uint8Array): Buffer {
  for (let last = prefix.length - 1; last >= 0; last -= 1) {
    const byte = prefix[last] ?? 0;
    if (byte < 0xff) return Buffer.concat([prefix.subarray(0, last), Buffer.from([byte + 1])]);
  }
  return BOUNDLESS;
}
