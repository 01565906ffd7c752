/**
 * Encodes a value for RocksDB. The binding leaks memory for each empty value that is written, so a value of n zero
 * bytes (n >= 0) is stored as n + 1 zero bytes. All other values are stored unchanged.
 */
export function storedValue(value: Buffer): Buffer {
  return isAllZero(value) ? Buffer.alloc(value.length + 1) : value;
}

export function loadedValue(stored: Buffer): Buffer {
  return stored.length > 0 && isAllZero(stored) ? stored.subarray(1) : stored;
}

function isAllZero(bytes: Buffer): boolean {
  return (bytes[0] ?? 0) === 0 && bytes.every((byte) => byte === 0);
}
