import { SortedList } from '../../../lib/sorted-list.ts';

/**
 * Why an item has no owner.
 * - `added`: its key is new.
 * - `released`: a running worker has given it up, as in a handover.
 * - `left`: its worker has left, or it was free when this worker joined.
 */
export type Origin = 'added' | 'released' | 'left';
const ORIGINS: readonly Origin[] = ['added', 'released', 'left'];

/** A sorted set of items without an owner. */
export class FreeItems {
  /** When each item became free, oldest first. */
  readonly #since: Readonly<Record<Origin, Map<string, number>>> = {
    added: new Map(),
    released: new Map(),
    left: new Map(),
  };
  readonly #sorted: SortedList<string>;

  constructor(compare: (a: string, b: string) => number) {
    this.#sorted = new SortedList(compare);
  }

  get size(): number {
    const { added, released, left } = this.#since;
    return added.size + released.size + left.size;
  }

  /** Yields the items in order, without the first `skipped` ones. */
  sorted(skipped = 0): Iterable<string> {
    return this.#sorted.values(skipped);
  }

  /** Adds an item. An item that is free already keeps its origin and its time. */
  add(id: string, origin: Origin, now: number): void {
    if (this.#sinceOf(id) !== undefined) return;
    this.#since[origin].set(id, now);
    this.#sorted.add(id);
  }

  delete(id: string): void {
    if (ORIGINS.some((origin) => this.#since[origin].delete(id))) this.#sorted.delete(id);
  }

  isFreeSince(id: string, time: number): boolean {
    return (this.#sinceOf(id) ?? Infinity) <= time;
  }

  /** Yields the items that have been free for as long as `waitMsOf` returns for their origin, or longer. */
  *overdue(now: number, waitMsOf: (origin: Origin) => number): Generator<string, void, undefined> {
    for (const origin of ORIGINS) {
      const time = now - waitMsOf(origin);
      for (const [id, since] of this.#since[origin]) {
        if (since > time) break;
        yield id;
      }
    }
  }

  #sinceOf(id: string): number | undefined {
    const { added, released, left } = this.#since;
    return added.get(id) ?? released.get(id) ?? left.get(id);
  }
}
