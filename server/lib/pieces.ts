/** Bytes that come in pieces, for whoever needs them later. */

/** So many may be put together: then a caller who sends single bytes costs little more memory than it has sent. */
const JOINED_BYTES_MAX = 4 * 1024;

/** Adds a copy of `bytes`, which may be a view of far more. */
export function keepPiece(pieces: Buffer[], bytes: Buffer): void {
  const last = pieces.at(-1);
  if (last === undefined || last.length + bytes.length > JOINED_BYTES_MAX) pieces.push(Buffer.from(bytes));
  else pieces[pieces.length - 1] = Buffer.concat([last, bytes]);
}

/** How much more memory than it has sent a caller may cost while a long piece comes. What is not written to yet takes none of it. */
const GROWTH = 8;

/**
 * Copies `piece` behind the first `filled` bytes of `memory`, and answers where all of them stand now: in more memory, when there was too
 * little. `expected`: how many bytes there will be.
 */
export function append(memory: Buffer, filled: number, piece: Buffer, expected: number): Buffer {
  const needed = filled + piece.length;
  let target = memory;
  if (needed > memory.length) {
    // Also of a caller who sends more than it has said: else all of it would be copied for each byte.
    const wanted = needed > expected ? 2 * filled : Math.min(expected, needed * GROWTH);
    target = Buffer.allocUnsafe(Math.max(needed, wanted));
    memory.copy(target, 0, 0, filled);
  }
  piece.copy(target, filled);
  return target;
}
