/** Measures garbage collection pauses and the heap usage after each full collection. */
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { HeapUsage } from '../lib/heap-usage.js';
import { Histogram, exponentialBounds } from '../stats/histogram.js';

const KINDS: ReadonlyMap<unknown, string> = new Map([
  [constants.NODE_PERFORMANCE_GC_MINOR, 'minor'],
  [constants.NODE_PERFORMANCE_GC_MAJOR, 'major'],
  [constants.NODE_PERFORMANCE_GC_INCREMENTAL, 'incremental'],
  [constants.NODE_PERFORMANCE_GC_WEAKCB, 'weakcb'],
]);
/**
 * The part of V8's heap limit that is reserved for the young generation, and so cannot hold long-lived data. It is a
 * minimum, because --max-semi-space-size can raise it.
 */
const YOUNG_BYTES_MIN = 48 * 1024 * 1024;
/** The young generation has three equal parts, and V8's `new_space` statistic covers only two of them. */
const YOUNG_PARTS = 3 / 2;

export class GcStats {
  /** Pause durations in seconds, by kind of collection. */
  readonly durations: ReadonlyMap<string, Histogram> = new Map(
    [...KINDS.values()].map((kind) => [kind, new Histogram(exponentialBounds(0.001, 4, 7))]),
  );
  #heap: HeapUsage | undefined;
  /** The largest size of the young generation so far. V8 grows it under load. */
  #youngBytes = YOUNG_BYTES_MIN;
  readonly #observer = new PerformanceObserver((list) => {
    for (const { detail, duration } of list.getEntries()) this.#add(detail, duration);
  });

  start(): void {
    this.#observer.observe({ entryTypes: ['gc'] });
  }

  stop(): void {
    this.#observer.disconnect();
  }

  /** Heap usage after the last full collection, or undefined before the first. Each collection creates a new object. */
  get heap(): HeapUsage | undefined {
    return this.#heap;
  }

  /** Forces a full collection and returns the heap usage. This blocks the process while it runs. */
  collect(): HeapUsage {
    setFlagsFromString('--expose-gc');
    const gc: unknown = runInNewContext('gc');
    if (typeof gc === 'function') gc();
    return this.#measure();
  }

  #add(detail: unknown, durationMs: number): void {
    const kind = typeof detail === 'object' && detail !== null && 'kind' in detail ? detail.kind : undefined;
    this.durations.get(KINDS.get(kind) ?? '')?.add(durationMs / 1000);
    if (kind === constants.NODE_PERFORMANCE_GC_MAJOR) this.#measure();
  }

  #measure(): HeapUsage {
    const { used_heap_size: usedBytes, heap_size_limit: limit } = getHeapStatistics();
    const young = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space');
    this.#youngBytes = Math.max(this.#youngBytes, (young?.space_size ?? 0) * YOUNG_PARTS);
    this.#heap = { usedBytes, limitBytes: limit - this.#youngBytes };
    return this.#heap;
  }
}
