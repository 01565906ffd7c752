export const WATCH_LIMITS = {
  /**
   * Limits of a watch stream's output queue, in responses and in bytes. Once either is reached, a watcher with new
   * events falls behind and must catch up later. The last batch queued may exceed the limit.
   */
  streamBatchesMax: 4_096,
  streamBytesMax: 2 * 1024 * 1024,
  /** Queued batches of one watcher are merged up to this many events and bytes. */
  mergedEventsMax: 512,
  mergedBytesMax: 64 * 1024,
  /** Maximum revisions that lagging watchers receive in one catch-up step, as in etcd. */
  sliceRevisionsMax: 1_000,
  /** Maximum event bytes in one catch-up step. The last revision may exceed it, as revisions are never split. */
  sliceBytesMax: 1024 * 1024,
  /**
   * One catch-up step for lagging watchers ends with the revision that exceeds this many event-watcher pairs, so keys
   * with many watchers get shorter steps.
   */
  sliceVisitsMax: 100_000,
  /** The size of the cache of recent events, from which lagging watchers catch up without disk reads. */
  recentRevisionsMax: 16_384,
  recentBytesMax: 8 * 1024 * 1024,
  /** Limits on all watchers of a member, beyond which new ones are rejected. They are lower with a small heap. */
  watchersMax: 1_000_000,
  watchedKeyBytesMax: 256 * 1024 * 1024,
} as const;

export type WatchLimits = { readonly [Name in keyof typeof WATCH_LIMITS]: number };

/**
 * One watcher is allowed per this many bytes of heap. A watcher takes about 500 bytes, so watchers can use a quarter of
 * the heap. The next constant likewise limits their keys to a sixteenth.
 */
const HEAP_BYTES_PER_WATCHER = 2_048;
const HEAP_BYTES_PER_KEY_BYTE = 16;

/** Returns the watcher limits for a member whose heap limit is `heapBytes`. */
export function watchLimitsWithin(heapBytes: number): Partial<WatchLimits> {
  const { watchersMax, watchedKeyBytesMax } = WATCH_LIMITS;
  return {
    watchersMax: Math.min(watchersMax, Math.floor(heapBytes / HEAP_BYTES_PER_WATCHER)),
    watchedKeyBytesMax: Math.min(watchedKeyBytesMax, Math.floor(heapBytes / HEAP_BYTES_PER_KEY_BYTE)),
  };
}
