import { type MemoryBudget, USUAL_BUDGET } from '../lib/memory-budget.ts';

/** A client that has read nothing for this long loses its held history, and its memory if other streams need it. */
export const STALLED_MS_MAX = 5_000;
export const STALL_CHECK_MS = 1_000;
/** The longest time for which a watcher delays the removal of compacted history. */
export const HOLD_MS_MAX = 60_000;

/** Returns the limits that depend on the size of the heap. */
export function budgetLimits(budget: MemoryBudget) {
  return {
    /** Limits on all watchers of a member, beyond which new ones are rejected. */
    watchersMax: budget.watchersMax,
    watchedKeyBytesMax: budget.watchedKeyBytesMax,
    /** The heap of the output queues of all streams. An event that several streams share counts once. */
    bufferBytesMax: budget.watchBufferBytesMax,
    /** The heap of the cache of recent events. */
    cacheBytesMax: budget.watchCacheBytesMax,
    /** A revision whose events need more heap is read from disk in parts, even for a watcher that was synced. */
    revisionBytesMax: budget.watchRevisionBytesMax,
    /** The memory outside the heap for each pool of large responses. The oldest response may exceed it. */
    unsentBytesMax: budget.watchUnsentBytesMax,
  };
}

export const WATCH_LIMITS = {
  /**
   * Limits of a watch stream's output queue, in responses and in bytes. Once either is reached, a watcher with new
   * events falls behind and must catch up later. The last batch queued may exceed the limit.
   */
  streamBatchesMax: 4_096,
  streamBytesMax: 2 * 1024 * 1024,
  /**
   * The bytes that an unblocked stream may queue even if the member's buffers are full. One write to the
   * connection takes all of it.
   */
  streamBytesMin: 32 * 1024,
  /** A larger batch leaves the output queue in parts of this size. */
  partBytesMax: 2 * 1024 * 1024,
  /** A batch up to this size needs no memory from the pools of large responses, so it never waits for other streams. */
  smallBytesMax: 128 * 1024,
  /** The size of a response for a watcher without `fragment`. A protobuf message must be smaller than 2 GiB. */
  responseBytesMax: 2047 * 1024 * 1024,
  /** Queued batches of one watcher are merged up to this many events and bytes. */
  mergedEventsMax: 512,
  mergedBytesMax: 64 * 1024,
  /** Maximum revisions that lagging watchers receive in one catch-up step, as in etcd. */
  sliceRevisionsMax: 1_000,
  /** Maximum event bytes in one catch-up step. The last revision may exceed it, up to `revisionBytesMax`. */
  sliceBytesMax: 1024 * 1024,
  /**
   * One catch-up step for lagging watchers ends with the revision that exceeds this many event-watcher pairs, so keys
   * with many watchers get shorter steps.
   */
  sliceVisitsMax: 100_000,
  /** The size of the cache of recent events, from which lagging watchers catch up without disk reads. */
  recentRevisionsMax: 16_384,
  recentBytesMax: 8 * 1024 * 1024,
  ...budgetLimits(USUAL_BUDGET),
} as const;

export type WatchLimits = { readonly [Name in keyof typeof WATCH_LIMITS]: number };
