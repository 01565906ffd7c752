/**
 * A large sorted list, stored as many small sorted runs that are merged while reading. No step sorts more than one run,
 * and the merge allocates no second list.
 */
import { Heap } from './heap.ts';

/** A sorted list. An array qualifies, and so does a compact form that creates its items on demand. */
export interface Run<T> {
  /** Returns undefined after the last item. */
  at(index: number): T | undefined;
}

interface Head<T> {
  readonly run: number;
  readonly index: number;
  readonly item: T;
}

export class SortedRuns<T> {
  readonly compare: (a: T, b: T) => number;
  #runs: Run<T>[] = [];

  constructor(compare: (a: T, b: T) => number) {
    this.compare = compare;
  }

  add(run: Run<T>): void {
    this.#runs.push(run);
  }

  /** Frees the runs. An iteration in progress ends early. */
  clear(): void {
    this.#runs = [];
  }

  *[Symbol.iterator](): Generator<T> {
    const heads = new Heap<Head<T>>((a, b) => this.compare(a.item, b.item));
    const load = (run: number, index: number): void => {
      const item = this.#runs[run]?.at(index);
      if (item !== undefined) heads.push({ run, index, item });
    };
    for (const run of this.#runs.keys()) load(run, 0);
    for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
      yield head.item;
      load(head.run, head.index + 1);
    }
  }
}
