/** A key or value. Strings are encoded as UTF-8. */
export type Bytes = string | Uint8Array;

export function bufferFrom(value: Bytes): Buffer {
  return typeof value === 'string' ? Buffer.from(value) : Buffer.from(value.buffer, value.byteOffset, value.byteLength);
}

/** Copies a byte range, so that the result does not keep the large source buffer alive or change with it. */
export function copyOf(source: Uint8Array, from: number, to: number): Uint8Array {
  const copy = new Uint8Array(to - from);
  copy.set(source.subarray(from, to));
  return copy;
}
