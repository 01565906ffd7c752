/** A sorted set of items without an owner. */
export class FreeItems {
  readonly #compare: (a: string, b: string) => number;
  /** When each item became free, oldest first. */
  readonly #since = new Map<string, number>();
  readonly #sorted: string[] = [];

  constructor(compare: (a: string, b: string) => number) {
    this.#compare = compare;
  }

  get size(): number {
    return this.#since.size;
  }

  get sorted(): readonly string[] {
    return this.#sorted;
  }

  /** Adds or removes an item. An item that stays free keeps its time. */
  set(id: string, isFree: boolean, now: number): void {
    if (isFree === this.#since.has(id)) return;
    if (isFree) {
      this.#since.set(id, now);
      this.#sorted.splice(this.#positionOf(id), 0, id);
    } else {
      this.#since.delete(id);
      this.#sorted.splice(this.#positionOf(id), 1);
    }
  }

  isFreeSince(id: string, time: number): boolean {
    return (this.#since.get(id) ?? Infinity) <= time;
  }

  /** Yields the items that have been free since `time` or longer. */
  *freeSince(time: number): Generator<string, void, undefined> {
    for (const [id, since] of this.#since) {
      if (since > time) return;
      yield id;
    }
  }

  /** Returns the number of items that precede `id`. */
  #positionOf(id: string): number {
    let low = 0;
    let high = this.#sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(this.#sorted[middle] as string, id) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
