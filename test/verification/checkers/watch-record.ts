/** The input of the watch checker: each watcher's request and the responses that it received, in order. */
import type { Event } from '../../../server/state/model/result.ts';
import type { WatchSpec } from '../../../server/watch/watch-output.ts';

export type RecordedResponse = ResponseBody & {
  /**
   * The highest revision compacted on any member when the client received this response. Default: that of the history.
   */
  readonly compactedRevision?: number;
};

type ResponseBody =
  | { readonly kind: 'created'; readonly revision: number }
  | {
      readonly kind: 'events';
      readonly revision: number;
      readonly events: readonly Event[];
      /** True if the next response continues the same batch. */
      readonly isFragment?: boolean;
    }
  /** A progress notification for this watcher or for its whole stream. */
  | { readonly kind: 'progress'; readonly revision: number }
  /** A `compactRevision` of 0 means that the client canceled the watch. */
  | { readonly kind: 'canceled'; readonly compactRevision: number };

export interface WatchRecord {
  /** Identifies the watcher in violation messages. */
  readonly name: string;
  readonly spec: WatchSpec;
  /** The responses in the order in which the client received them. */
  readonly responses: readonly RecordedResponse[];
  /** True if the stream broke after the last response, so the last batch may be incomplete. */
  readonly isCut?: boolean;
  /** If set, the watcher must have received all events up to this revision by the end. */
  readonly demandedUpTo?: number;
}

export interface WatchHistory {
  /** All events in revision order, each with the `prevKv` that its own operation saw. */
  readonly events: readonly Event[];
  /** The highest revision that was ever compacted, or -1 if none was. */
  readonly compactedRevision: number;
}

export type WatchProperty =
  | 'ordered'
  | 'unique'
  | 'reliable'
  | 'atomic'
  | 'resumable'
  | 'bookmarkable'
  | 'filtered'
  | 'prevKv'
  | 'isCreate'
  | 'protocol';

export interface WatchViolation {
  readonly property: WatchProperty;
  readonly watcher: string;
  readonly detail: string;
}
