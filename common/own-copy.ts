/**
 * Returns a copy that shares its memory with nothing else, for bytes that are kept for long. A small result of
 * `Buffer.from` or `Buffer.concat` is a view that keeps a block of the Buffer pool alive, which has up to 64 KiB.
 */
export function ownCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
