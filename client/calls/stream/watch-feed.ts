import type { Revision } from '../../core/ids.ts';
import type { QuorateError } from '../../core/quorate-error.ts';
import { WatchPosition } from '../../core/watch-position.ts';
import type { WatchEvent, WatchSpec } from '../../wire/watch-wire.ts';

/** An item that a WatchFeed delivers to the reader of a watch. */
export type WatchNotification =
  /** The watch is established at `revision`. Delivered once, before any events. */
  | { readonly kind: 'began'; readonly revision: Revision }
  /** The watch was created again, and continues after `revision`. */
  | { readonly kind: 'resumed'; readonly revision: Revision }
  | { readonly kind: 'events'; readonly events: readonly WatchEvent[]; readonly revision: Revision }
  /** The watch continues at `revision`. Earlier undelivered events were lost to a compaction or a cluster restore. */
  | { readonly kind: 'compacted'; readonly revision: Revision };

export interface WatchFeedHooks {
  /** Called when the watch's event buffer fills. All events up to `deliveredRevision` are buffered or were read. */
  readonly onFull: (deliveredRevision: Revision) => void;
  /** Called when a full buffer can accept events again. */
  readonly onRoom: () => void;
  /** Called when the reader wants a progress notification. */
  readonly onProgressWanted: () => void;
  /** Called when the reader ends the watch, possibly more than once. */
  readonly onEnd: () => void;
  /** Returns true between a change of the cluster ID, as after a restore, and the call of `resetHistory`. */
  readonly isChanging: () => boolean;
  /** Returns true while the connection is lost and the watch has not been created again. */
  readonly isInterrupted: () => boolean;
}

const WAITING_MAX = 64;

/**
 * Buffers one watch's events for its reader, and tracks the revision to resume from without gaps or duplicates. Once
 * the bounded buffer is full, the watch is paused until half of it has been read.
 */
export class WatchFeed {
  readonly #spec: WatchSpec;
  readonly #hooks: WatchFeedHooks;
  readonly #position: WatchPosition;
  #notifications: WatchNotification[] = [];
  #wake: (() => void) | undefined;
  #error: QuorateError | undefined;
  #isFull = false;
  #isProgressWanted = false;
  #hasBegun = false;
  /** True if the watch got its position after the cluster ID changed. `resetHistory` must then leave it unchanged. */
  #isOnNewHistory = false;
  /** The last revision delivered since the cluster ID changed, or 0. `resetHistory` must not deliver it again. */
  #deliveredInNewHistory = 0;
  #isOver = false;
  /** The start revision that the user gave, until the cluster is known to have reached it. */
  #unverifiedFrom: number | undefined;

  constructor(spec: WatchSpec, hooks: WatchFeedHooks) {
    this.#spec = spec;
    this.#hooks = hooks;
    this.#position = new WatchPosition(spec.from, spec.isKnown);
    this.#unverifiedFrom = spec.isKnown === true || spec.allowFuture === true ? undefined : spec.from;
  }

  /** The parameters for creating this watcher on a member, starting at the first undelivered revision. */
  get wanted(): WatchSpec {
    return { ...this.#spec, from: this.#position.next };
  }
  /** The revision up to which all events were buffered or read, or 0 if no member has confirmed a position yet. */
  get deliveredRevision(): number {
    return this.#position.deliveredRevision;
  }
  get unverifiedFrom(): number | undefined {
    return this.#unverifiedFrom;
  }
  get isInterrupted(): boolean {
    return this.#hooks.isInterrupted();
  }
  get isFull(): boolean {
    return this.#isFull;
  }

  // Methods that the reader of the watch calls.

  /**
   * Requests an `events` notification without events, at the member's revision. No call may wait for it: the member ignores
   * the request while any watch of the client starts at a future revision, and then only its periodic notification arrives.
   */
  requestProgress(): void {
    this.#isProgressWanted = true;
    this.#hooks.onProgressWanted();
  }

  /** Waits for the next notification. Resolves with undefined after `end`, and rejects on a permanent error. */
  async next(): Promise<WatchNotification | undefined> {
    for (;;) {
      const notification = this.#notifications.shift();
      if (notification !== undefined) {
        if (this.#isFull && this.#notifications.length < WAITING_MAX / 2) {
          this.#isFull = false;
          this.#hooks.onRoom();
        }
        return notification;
      }
      if (this.#error !== undefined) throw this.#error;
      if (this.#isOver) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Ends the watch and discards unread notifications. Idempotent. */
  end(): void {
    this.#isOver = true;
    this.#notifications = [];
    this.#wake?.();
    this.#hooks.onEnd();
  }

  // Methods that WatchStream calls.

  began(revision: Revision): void {
    if (this.#position.next === undefined) this.#isOnNewHistory = this.#hooks.isChanging();
    this.#position.began(revision);
    if (revision + 1 >= (this.#unverifiedFrom ?? 0)) this.#unverifiedFrom = undefined;
    if (this.#hasBegun && this.#spec.reportsResumes === true)
      this.#push({ kind: 'resumed', revision: this.deliveredRevision as Revision });
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    this.#push({ kind: 'began', revision });
  }

  /** Buffers the events that are not duplicates. An empty list is a progress notification up to `revision`. */
  take(all: readonly WatchEvent[], revision: Revision): void {
    if (all.length === 0) {
      this.#position.advanceTo(revision);
      return this.progressed(revision);
    }
    const events = all.filter((event) => this.#position.isNew(getEventRevision(event)));
    const last = events.at(-1);
    if (last === undefined) return;
    this.#position.advanceTo(getEventRevision(last));
    if (this.#hooks.isChanging()) this.#deliveredInNewHistory = getEventRevision(last);
    this.#push({ kind: 'events', events, revision: getEventRevision(last) });
  }

  /** Takes a progress notification: the member has sent all events up to `revision`. */
  progressed(revision: Revision): void {
    if (!this.#isProgressWanted || this.#hooks.isChanging() || revision < this.deliveredRevision) return;
    this.#isProgressWanted = false;
    this.#position.advanceTo(revision);
    this.#push({ kind: 'events', events: [], revision });
  }

  compacted(revision: Revision): void {
    this.#isOnNewHistory = this.#hooks.isChanging();
    this.#position.compactedTo(revision);
    this.#push({ kind: 'compacted', revision });
  }

  /** Resumes after `revision` because the cluster's history was replaced, and reports the gap like a compaction. */
  resetHistory(revision: Revision): void {
    const isThere = this.#isOnNewHistory;
    const last = Math.max(revision, this.#deliveredInNewHistory);
    this.#isOnNewHistory = false;
    this.#deliveredInNewHistory = 0;
    if (isThere || this.#position.deliveredRevision === 0) return;
    this.#position.resetHistory(last);
    this.#push({ kind: 'compacted', revision: (last + 1) as Revision });
  }

  /** Resyncs a watch whose start revision is beyond the cluster's `newest` revision, and continues after `newest`. */
  rewind(newest: Revision): void {
    const last = Math.max(newest, this.deliveredRevision);
    this.#unverifiedFrom = undefined;
    this.#position.resetHistory(last);
    this.#push({ kind: 'compacted', revision: (last + 1) as Revision });
  }

  fail(error: QuorateError): void {
    this.#error = error;
    this.#wake?.();
  }

  #push(notification: WatchNotification): void {
    if (this.#isOver) return;
    this.#notifications.push(notification);
    if (this.#notifications.length >= WAITING_MAX && !this.#isFull) {
      this.#isFull = true;
      this.#hooks.onFull(this.deliveredRevision as Revision);
    }
    this.#wake?.();
  }
}

function getEventRevision(event: WatchEvent): Revision {
  return event.kind === 'put' ? event.kv.modRevision : event.revision;
}
