/** A set of items without an owner. It is sorted only when it has changed, and a worker reads its order. */
export class FreeItems {
  readonly #compare: (a: string, b: string) => number;
  /** When each item became free, oldest first. */
  readonly #since = new Map<string, number>();
  #sorted: readonly string[] = [];
  readonly #added = new Set<string>();
  #hasChanged = false;

  constructor(compare: (a: string, b: string) => number) {
    this.#compare = compare;
  }

  get size(): number {
    return this.#since.size;
  }

  /** Adds or removes an item. An item that stays free keeps its time. */
  set(id: string, isFree: boolean, now: number): void {
    if (isFree === this.#since.has(id)) return;
    this.#hasChanged = true;
    if (isFree) {
      this.#since.set(id, now);
      this.#added.add(id);
    } else {
      this.#since.delete(id);
      this.#added.delete(id);
    }
  }

  get sorted(): readonly string[] {
    if (!this.#hasChanged) return this.#sorted;
    const kept = this.#sorted.filter((id) => this.#since.has(id) && !this.#added.has(id));
    this.#sorted = this.#added.size === 0 ? kept : [...kept, ...this.#added].sort(this.#compare);
    this.#added.clear();
    this.#hasChanged = false;
    return this.#sorted;
  }

  /** Yields the items that have been free since `time` or longer. */
  *freeSince(time: number): Generator<string, void, undefined> {
    for (const [id, since] of this.#since) {
      if (since > time) return;
      yield id;
    }
  }
}
