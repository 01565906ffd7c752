/** Buffers data that arrives in chunks, with bounded memory overhead. */

/** Chunks are merged up to this size, so that a client that sends single bytes does not cost a Buffer each. */
const JOINED_BYTES_MAX = 4 * 1024;

/** Appends a copy of `bytes` to `pieces`. Keeping the view itself could retain a much larger buffer. */
export function keepPiece(pieces: Buffer[], bytes: Buffer): void {
  const last = pieces.at(-1);
  if (last === undefined || last.length + bytes.length > JOINED_BYTES_MAX) pieces.push(Buffer.from(bytes));
  else pieces[pieces.length - 1] = Buffer.concat([last, bytes]);
}

/** A buffer grows to at most this multiple of the bytes received so far. Its unwritten pages use no physical memory. */
const GROWTH = 8;

/**
 * Copies `piece` after the first `filled` bytes of `memory`. Returns `memory`, or a larger buffer with the same content
 * if it was too small. `expected` is the announced total size.
 */
export function append(memory: Buffer, filled: number, piece: Buffer, expected: number): Buffer {
  const needed = filled + piece.length;
  let target = memory;
  if (needed > memory.length) {
    // If the data outgrows its announced size (`expected`), double the buffer. Growing it only as far as needed would
    // copy the whole buffer for every further piece.
    const wanted = needed > expected ? 2 * filled : Math.min(expected, needed * GROWTH);
    target = Buffer.allocUnsafe(Math.max(needed, wanted));
    memory.copy(target, 0, 0, filled);
  }
  piece.copy(target, filled);
  return target;
}
