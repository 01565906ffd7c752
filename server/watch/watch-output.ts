/** The requests and responses of a watch stream, as plain data. */
import type { ByteString } from '../lib/bytes.ts';
import type { ErrorCode } from '../lib/quorate-error.ts';
import type { Event } from '../state/model/result.ts';

export interface WatchSpec {
  /** The key or the start of the range. It must not be empty. */
  readonly key: ByteString;
  /** '' selects the single key and '\0' every key >= `key`. Any other value selects [key, rangeEnd). */
  readonly rangeEnd: ByteString;
  /** The first revision to deliver, inclusive. 0 means changes from now on. */
  readonly startRevision: number;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** Include the previous version of the key with each event. */
  readonly prevKv: boolean;
  /** Send periodic progress notifications while there are no events. */
  readonly progressNotify: boolean;
  /** Allow the RPC layer to split a large batch into several responses. */
  readonly fragment: boolean;
}

/** The watch ID of a progress notification that covers the whole stream. */
export const ALL_WATCHERS = -1n;

const FAULTS = ['emptyRange', 'negativeStart', 'duplicateId', 'tooManyWatchers'] as const;

/** A reason for rejecting a watch that has nothing to do with permissions. */
export type WatchFault = (typeof FAULTS)[number];

/** Why a watch was rejected or canceled. An ErrorCode means that authorization failed, or a response was too large. */
export type WatchRefusal = WatchFault | ErrorCode;

export function isWatchFault(reason: WatchRefusal): reason is WatchFault {
  return FAULTS.some((fault) => fault === reason);
}

export type WatchOutput =
  /** The first output of a watcher. All of its events follow, and they have revisions above `revision`. */
  | { readonly kind: 'created'; readonly watchId: bigint; readonly revision: number }
  | { readonly kind: 'refused'; readonly reason: WatchRefusal; readonly revision: number; readonly detail?: string }
  | WatchBatch
  /** All events up to `revision` were delivered to this watcher or, with ALL_WATCHERS, to all on the stream. */
  | { readonly kind: 'progress'; readonly watchId: bigint; readonly revision: number }
  /** The last output of a watcher. `compactRevision` is 0 unless the watcher was canceled by a compaction. */
  | {
      readonly kind: 'canceled';
      readonly watchId: bigint;
      readonly revision: number;
      readonly compactRevision: number;
      readonly reason?: WatchRefusal;
      /** The size and the limit that caused `reason`. */
      readonly detail?: string;
    };

/**
 * Events for one watcher, in ascending revision order. The events of a revision are split only with `hasMore`.
 * Watchers that receive the same events share one `events` array.
 */
export interface WatchBatch {
  readonly kind: 'events';
  readonly watchId: bigint;
  readonly spec: WatchSpec;
  /** The revision of the last event, or of the last event of the last part. */
  readonly revision: number;
  readonly events: readonly Event[];
  /**
   * Set on all parts of a large batch but the last, which may be empty. The stream's next output is the next part, or
   * the cancellation of this watcher.
   */
  readonly hasMore?: true;
}
