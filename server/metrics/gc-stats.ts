/** Measures garbage collection pauses and the heap usage after each full collection. */
import { constants, type PerformanceNodeEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { HeapAccount } from '../lib/heap-account.ts';
import { Histogram, exponentialBounds } from '../stats/histogram.ts';

const KINDS: ReadonlyMap<unknown, string> = new Map([
  [constants.NODE_PERFORMANCE_GC_MINOR, 'minor'],
  [constants.NODE_PERFORMANCE_GC_MAJOR, 'major'],
  [constants.NODE_PERFORMANCE_GC_INCREMENTAL, 'incremental'],
  [constants.NODE_PERFORMANCE_GC_WEAKCB, 'weakcb'],
]);

export class GcStats {
  /** Pause durations in seconds, by kind of collection. */
  readonly durations: ReadonlyMap<string, Histogram> = new Map(
    [...KINDS.values()].map((kind) => [kind, new Histogram(exponentialBounds(0.001, 4, 7))]),
  );
  readonly #heap: HeapAccount;
  #keptBytes: number | undefined;
  readonly #observer = new PerformanceObserver((list) => {
    for (const { detail, duration } of list.getEntries() as PerformanceNodeEntry[]) this.#add(detail, duration);
  });

  constructor(heap: HeapAccount) {
    this.#heap = heap;
  }

  start(): void {
    this.#observer.observe({ entryTypes: ['gc'] });
  }

  stop(): void {
    this.#observer.disconnect();
  }

  /** The old generation in use after the last full collection, or undefined before the first. */
  get keptBytes(): number | undefined {
    return this.#keptBytes;
  }

  /** Forces a full collection and measures the heap. This blocks the process while it runs. */
  collect(): void {
    setFlagsFromString('--expose-gc');
    const gc: unknown = runInNewContext('gc');
    if (typeof gc === 'function') gc();
    this.#measure();
  }

  #add(detail: unknown, durationMs: number): void {
    const kind = typeof detail === 'object' && detail !== null && 'kind' in detail ? detail.kind : undefined;
    this.durations.get(KINDS.get(kind) ?? '')?.add(durationMs / 1000);
    if (kind === constants.NODE_PERFORMANCE_GC_MAJOR) this.#measure();
  }

  #measure(): void {
    this.#keptBytes = oldGeneration('space_used_size');
    this.#heap.measured(this.#keptBytes);
  }
}

/** Returns the size of the old generation's pages, which is what V8 compares with the heap limit. It includes garbage. */
export function occupiedHeapBytes(): number {
  return oldGeneration('space_size');
}

/** Leaves out the young generation, which fills with garbage between a collection and its report. */
function oldGeneration(figure: 'space_used_size' | 'space_size'): number {
  return getHeapSpaceStatistics().reduce(
    (sum, space) => sum + (space.space_name.startsWith('new_') ? 0 : space[figure]),
    0,
  );
}
