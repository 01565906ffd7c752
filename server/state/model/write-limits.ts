/** Maximum keys that one request writes or deletes. Apply enforces it, so it must be equal in all releases. */
export const REQUEST_WRITES_MAX = 500_000;
/** Maximum bytes of keys and values that one request writes. For a delete, only the key counts. */
export const REQUEST_WRITE_BYTES_MAX = 96 * 1024 * 1024;
