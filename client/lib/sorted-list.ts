/** A chunk is split beyond this length, which bounds the elements that one change moves. */
const CHUNK_LENGTH_MAX = 512;

/** A sorted list of distinct elements. Unlike one array, it stays fast when it is filled or emptied from the front. */
export class SortedList<Element> {
  readonly #compare: (a: Element, b: Element) => number;
  /** No chunk is empty. */
  readonly #chunks: Element[][] = [];

  constructor(compare: (a: Element, b: Element) => number) {
    this.#compare = compare;
  }

  get last(): Element | undefined {
    return this.#chunks.at(-1)?.at(-1);
  }

  /** The list must not contain `element`. */
  add(element: Element): void {
    if (this.#chunks.length === 0) return void this.#chunks.push([element]);
    const { chunk, chunkIndex, index } = this.#locate(element);
    chunk.splice(index, 0, element);
    if (chunk.length > CHUNK_LENGTH_MAX) this.#chunks.splice(chunkIndex + 1, 0, chunk.splice(CHUNK_LENGTH_MAX / 2));
  }

  /** The list must contain `element`. */
  delete(element: Element): void {
    const { chunk, chunkIndex, index } = this.#locate(element);
    chunk.splice(index, 1);
    if (chunk.length === 0) this.#chunks.splice(chunkIndex, 1);
  }

  /** Yields the elements in order, without the first `skipped` ones. */
  *values(skipped = 0): Generator<Element, void, undefined> {
    let start = skipped;
    for (const chunk of this.#chunks) {
      for (let index = start; index < chunk.length; index += 1) yield chunk[index] as Element;
      start = Math.max(0, start - chunk.length);
    }
  }

  /** Returns the position that `element` has, or would have. */
  #locate(element: Element): { readonly chunk: Element[]; readonly chunkIndex: number; readonly index: number } {
    const precedes = (other: Element): boolean => this.#compare(other, element) < 0;
    const chunksBefore = countLeading(this.#chunks, (chunk) => precedes(chunk.at(-1) as Element));
    const chunkIndex = Math.min(chunksBefore, this.#chunks.length - 1);
    const chunk = this.#chunks[chunkIndex] as Element[];
    return { chunk, chunkIndex, index: countLeading(chunk, precedes) };
  }
}

/** Counts the elements that match, by binary search. They must precede all others. */
function countLeading<Element>(elements: readonly Element[], matches: (element: Element) => boolean): number {
  let low = 0;
  let high = elements.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (matches(elements[middle] as Element)) low = middle + 1;
    else high = middle;
  }
  return low;
}
