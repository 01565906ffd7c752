/** A FIFO queue with amortized constant-time `shift`. */
export class Queue<Item> {
  #items: (Item | undefined)[] = [];
  #head = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  push(item: Item): void {
    this.#items.push(item);
  }

  peek(): Item | undefined {
    return this.#items[this.#head];
  }

  shift(): Item | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#items[this.#head] = undefined;
    this.#head += 1;
    if (this.#head === this.#items.length) {
      this.#items = [];
      this.#head = 0;
    } else if (this.#head > 1_024 && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  toArray(): readonly Item[] {
    return this.#items.slice(this.#head) as Item[];
  }

  /** Removes and returns all items, in order. */
  drain(): readonly Item[] {
    const items = this.toArray();
    this.#items = [];
    this.#head = 0;
    return items;
  }

  /** Inserts the items at the front of the queue, keeping their order. */
  unshift(items: readonly Item[]): void {
    if (items.length > this.#head) this.#items = [...items, ...this.drain()];
    else for (const item of items.toReversed()) this.#items[--this.#head] = item;
  }
}
