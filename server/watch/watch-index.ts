/** Finds the watchers of a key: in O(1) for single-key watchers, and in O(log n) per range that contains it. */
import type { ByteString } from '../lib/bytes.ts';
import { IntervalTree, NO_END } from './interval-tree.ts';
import type { WatchSpec } from './watch-output.ts';

export class WatchIndex<W extends { readonly spec: Pick<WatchSpec, 'key' | 'rangeEnd'> }> {
  readonly #keys = new Map<ByteString, Set<W>>();
  readonly #ranges = new IntervalTree<W>();

  add(watcher: W): void {
    const { key, rangeEnd } = watcher.spec;
    if (rangeEnd !== '') {
      this.#ranges.add(key, comparableEnd(rangeEnd), watcher);
      return;
    }
    const watchers = this.#keys.get(key);
    if (watchers === undefined) this.#keys.set(key, new Set([watcher]));
    else watchers.add(watcher);
  }

  remove(watcher: W): void {
    const { key, rangeEnd } = watcher.spec;
    if (rangeEnd !== '') {
      this.#ranges.remove(key, comparableEnd(rangeEnd), watcher);
      return;
    }
    const watchers = this.#keys.get(key);
    watchers?.delete(watcher);
    if (watchers?.size === 0) this.#keys.delete(key);
  }

  /** Visits every watcher whose key or range matches `key`. `visit` must not modify the index. */
  forEachOf(key: ByteString, visit: (watcher: W) => void): void {
    const watchers = this.#keys.get(key);
    if (watchers !== undefined) for (const watcher of watchers) visit(watcher);
    this.#ranges.forEachAt(key, visit);
  }

  /** Whether the index has no entries. Tests use it to detect leaks. */
  get isEmpty(): boolean {
    return this.#keys.size === 0 && this.#ranges.size === 0;
  }
}

function comparableEnd(rangeEnd: ByteString): string {
  return rangeEnd === '\0' ? NO_END : rangeEnd;
}
