import { USUAL_BUDGET } from '../lib/memory-budget.js';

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
  /** Limits on all watchers of a member, beyond which new ones are rejected. A smaller heap has lower ones. */
  watchersMax: USUAL_BUDGET.watchersMax,
  watchedKeyBytesMax: USUAL_BUDGET.watchedKeyBytesMax,
} as const;

export type WatchLimits = { readonly [Name in keyof typeof WATCH_LIMITS]: number };
