/**
 * A pool of the buffers that table blocks are read into. A backup reads gigabytes, so allocating a new buffer each time
 * would cost more than the reading and leave much garbage to collect.
 */

/** The size of a pooled buffer, which holds many blocks. */
const PIECE_BYTES = 256 * 1024;
/** Two pages of iterator results are in use at a time: the consumer processes one while the next is being read. */
const PAGES_KEPT = 2;

interface SparePiece {
  readonly memory: Buffer;
  /**
   * The number of the first page (batch of iterator results) that may reuse this buffer. Until that page is read,
   * results that the caller still holds may point into the buffer.
   */
  readonly from: number;
}

export class BlockMemory {
  readonly #isReused: boolean;
  /** The free buffers, in the order in which they become reusable. */
  readonly #spare: SparePiece[] = [];
  #page = 0;

  /** With `isReused`, buffers are recycled: a page of iterator results is valid only until two more are requested. */
  constructor(isReused: boolean) {
    this.#isReused = isReused;
  }

  /** Signals that the next page of iterator results is being read. */
  beginPage(): void {
    this.#page += 1;
  }

  take(bytes: number): Buffer {
    const [first] = this.#spare;
    if (first === undefined || first.from > this.#page || bytes > PIECE_BYTES) {
      return Buffer.allocUnsafeSlow(Math.max(bytes, PIECE_BYTES));
    }
    this.#spare.shift();
    return first.memory;
  }

  /**
   * Returns buffers to the pool, for reuse once PAGES_KEPT more pages (batches of iterator results) have begun. The
   * current page may still point into them, but no later page may.
   */
  release(pieces: readonly Buffer[]): void {
    if (!this.#isReused) return;
    const from = this.#page + PAGES_KEPT;
    // An oversized buffer that was allocated for one large block is not pooled.
    for (const memory of pieces) if (memory.length === PIECE_BYTES) this.#spare.push({ memory, from });
  }
}
