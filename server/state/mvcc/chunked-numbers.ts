/**
 * A list of numbers that grows at its end and shrinks at its start, stored in chunks of equal length. V8 aborts the
 * process when one array grows beyond about 112 million elements, and copies the whole array each time it grows.
 */

const RELEASED: readonly number[] = [];

export class ChunkedNumbers {
  readonly #chunkLength: number;
  /** The full chunks. A chunk that lies entirely before `#start` is replaced by `RELEASED`. */
  readonly #chunks: (readonly number[])[] = [];
  /** The numbers after the full chunks. */
  #tail: number[] = [];
  /** The offset of the list's first element from the beginning of `#chunks`. Numbers before it have been removed. */
  #start = 0;

  /** `firstChunk` holds the first numbers. Its length, at least 1, becomes the length of every chunk. */
  constructor(firstChunk: readonly number[]) {
    this.#chunkLength = firstChunk.length;
    this.#seal(firstChunk);
  }

  get length(): number {
    return this.#chunks.length * this.#chunkLength + this.#tail.length - this.#start;
  }

  /** Returns the number at `index`, or undefined if `index` is negative or beyond the end. */
  get(index: number): number | undefined {
    if (index < 0 || index >= this.length) return undefined;
    const position = this.#start + index;
    const chunk = this.#chunks[Math.floor(position / this.#chunkLength)] ?? this.#tail;
    return chunk[position % this.#chunkLength];
  }

  push(number: number): void {
    if (this.#tail.push(number) < this.#chunkLength) return;
    this.#seal(this.#tail);
    this.#tail = [];
  }

  /** Copies the numbers from `from` up to, but not including, `to` into a plain array. */
  slice(from: number, to = this.length): number[] {
    return Array.from({ length: Math.min(to, this.length) - from }, (_, index) => this.get(from + index) ?? 0);
  }

  /** Removes the first `count` numbers, at most `length`. The amortized cost does not depend on the list's length. */
  dropFirst(count: number): void {
    const releasedBefore = Math.floor(this.#start / this.#chunkLength);
    this.#start += count;
    const released = Math.floor(this.#start / this.#chunkLength);
    this.#chunks.fill(RELEASED, releasedBefore, released);
    if (released * 2 < this.#chunks.length) return;
    this.#chunks.splice(0, released);
    this.#start -= released * this.#chunkLength;
  }

  /** Appends a full chunk. It stores a copy, because an array filled by `push` has up to 50 % spare capacity. */
  #seal(chunk: readonly number[]): void {
    this.#chunks.push(chunk.slice());
  }
}
