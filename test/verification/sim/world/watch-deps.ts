/**
 * The interface between simulated watch clients and a member: the requests and responses of one stream, as plain data.
 */
import type { WatchOutput, WatchRefusal, WatchSpec } from '../../../../server/member/member.ts';
import type { Event } from '../../../../server/state/model/result.ts';

export type SimWatchRequest =
  /** If `id` is 0n, the member assigns the watch ID. */
  | { readonly kind: 'create'; readonly spec: WatchSpec; readonly id: bigint }
  | { readonly kind: 'cancel'; readonly id: bigint }
  | { readonly kind: 'progress' };

export type SimWatchResponse =
  | Extract<WatchOutput, { readonly kind: 'created' | 'progress' | 'canceled' }>
  | { readonly kind: 'refused'; readonly reason: WatchRefusal; readonly revision: number }
  | {
      readonly kind: 'events';
      readonly watchId: bigint;
      readonly revision: number;
      readonly events: readonly Event[];
      /** True if more fragments of the same batch follow. */
      readonly isFragment: boolean;
    };

/** Stands for the sub-revision of an event received over gRPC, which does not transmit it. */
export const UNKNOWN_SUB = -1;

/** Transport settings of one simulated watch stream. */
export interface SimWatchOptions {
  /** If true, the stream goes through the gRPC Watch service. Otherwise it reads directly from the member. */
  readonly isWire: boolean;
  /** Flow-control window: the member stops sending when this many responses are in flight or unread. */
  readonly window: number;
  /** The number of writes that the gRPC transport buffers before it signals backpressure. */
  readonly writesMax: number;
  readonly fragmentBytes: number;
  readonly progressIntervalMs: number;
}

export interface WatchListener {
  onResponse(told: SimWatchResponse): void;
  /** Called when the stream has ended. No more responses follow. */
  onBroken(why: string): void;
}

/** The client's end of a watch stream. The caller that opened it must close it. */
export interface WatchConnection {
  request(ask: SimWatchRequest): void;
  /** Set to false to stop reading responses, which causes backpressure. */
  isReading: boolean;
  /** Closes the stream. The client gets no more callbacks; the member learns of it later, or never. */
  close(): void;
}

/** A running member that accepts watch streams. */
export interface WatchTarget {
  open(listener: WatchListener, options: SimWatchOptions): WatchConnection;
  /** The current number of watchers on the member. */
  readonly watchers: number;
}
