/**
 * What a watch stream brings for one watch, until its reader takes it. Bounded: a full feed takes nothing more before half of
 * it was read. Knows where to go on, so that no event is missing and none comes twice.
 */
import type { Revision } from '../../core/ids.js';
import type { QuorateError } from '../../core/quorate-error.js';
import { WatchPosition } from '../../core/watch-position.js';
import type { WatchEvent, WatchSpec } from '../../wire/watch-wire.js';

export type StreamNews =
  /** The watch stands: everything after `revision` will be told. Once, before any events of streams that begin now. */
  | { readonly kind: 'began'; readonly revision: Revision }
  | { readonly kind: 'events'; readonly events: readonly WatchEvent[]; readonly revision: Revision }
  /** History now begins at `revision`: what lay between the last event and that is lost. */
  | { readonly kind: 'compacted'; readonly revision: Revision };

export interface WatchFeedHooks {
  /** The feed is full: everything up to `told` is in it, or was read. */
  readonly onFull: (deliveredRevision: Revision) => void;
  /** The feed was full, and takes more now. */
  readonly onRoom: () => void;
  /** Its reader has left. May be called again. */
  readonly onEnd: () => void;
  /** Whether a call of `beginAnew` is still to come, for a history that members tell already. */
  readonly isChanging: () => boolean;
}

const WAITING_MAX = 64;

export class WatchFeed {
  readonly #spec: WatchSpec;
  readonly #hooks: WatchFeedHooks;
  readonly #position: WatchPosition;
  #notifications: StreamNews[] = [];
  #wake: (() => void) | undefined;
  #error: QuorateError | undefined;
  #isFull = false;
  #hasBegun = false;
  /** It stands on the history already of which it is still to be told. */
  #isOnNewHistory = false;
  /** Up to where that history was told meanwhile. */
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

  /** What a member must be asked for now. */
  get wanted(): WatchSpec {
    return { ...this.#spec, from: this.#position.next };
  }
  /** Up to where everything was told. 0: nothing yet. */
  get deliveredRevision(): number {
    return this.#position.deliveredRevision;
  }
  get unverifiedFrom(): number | undefined {
    return this.#unverifiedFrom;
  }
  get isFull(): boolean {
    return this.#isFull;
  }

  // For the reader

  /** What came next; undefined once the feed was ended. Rejects with what no other member can mend. */
  async next(): Promise<StreamNews | undefined> {
    for (;;) {
      const notification = this.#notifications.shift();
      if (notification !== undefined) {
        if (this.#isFull && this.#notifications.length < WAITING_MAX / 2) this.#takeMore();
        return notification;
      }
      if (this.#error !== undefined) throw this.#error;
      if (this.#isOver) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Safe to call again. What was not taken is forgotten. */
  end(): void {
    this.#isOver = true;
    this.#notifications = [];
    this.#wake?.();
    this.#hooks.onEnd();
  }

  // For the stream

  began(revision: Revision): void {
    if (this.#position.next === undefined) this.#isOnNewHistory = this.#hooks.isChanging();
    this.#position.began(revision);
    if (revision + 1 >= (this.#unverifiedFrom ?? 0)) this.#unverifiedFrom = undefined;
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    this.#push({ kind: 'began', revision });
  }

  /** Without events: nothing has happened up to `revision`. */
  take(all: readonly WatchEvent[], revision: Revision): void {
    if (all.length === 0) return this.#position.advanceTo(revision);
    const events = all.filter((event) => this.#position.isNew(revisionOf(event)));
    const last = events.at(-1);
    if (last === undefined) return;
    this.#position.advanceTo(revisionOf(last));
    if (this.#hooks.isChanging()) this.#deliveredInNewHistory = revisionOf(last);
    this.#push({ kind: 'events', events, revision: revisionOf(last) });
  }

  compacted(revision: Revision): void {
    this.#isOnNewHistory = this.#hooks.isChanging();
    this.#position.compactedTo(revision);
    this.#push({ kind: 'compacted', revision });
  }

  /** The history is another one, which stands at `revision`: what was not told of it is lost. */
  beginAnew(revision: Revision): void {
    const isThere = this.#isOnNewHistory;
    const last = Math.max(revision, this.#deliveredInNewHistory);
    this.#isOnNewHistory = false;
    this.#deliveredInNewHistory = 0;
    if (isThere || this.#position.deliveredRevision === 0) return;
    this.#position.beginAnew(last);
    this.#push({ kind: 'compacted', revision: (last + 1) as Revision });
  }

  /** The start revision lies beyond `newest`, the newest revision of the cluster. The watch resyncs and continues after it. */
  rewind(newest: Revision): void {
    const last = Math.max(newest, this.deliveredRevision);
    this.#unverifiedFrom = undefined;
    this.#position.beginAnew(last);
    this.#push({ kind: 'compacted', revision: (last + 1) as Revision });
  }

  fail(error: QuorateError): void {
    this.#error = error;
    this.#wake?.();
  }

  #push(notification: StreamNews): void {
    if (this.#isOver) return;
    this.#notifications.push(notification);
    if (this.#notifications.length >= WAITING_MAX && !this.#isFull) {
      this.#isFull = true;
      this.#hooks.onFull(this.deliveredRevision as Revision);
    }
    this.#wake?.();
  }

  #takeMore(): void {
    this.#isFull = false;
    this.#hooks.onRoom();
  }
}

function revisionOf(event: WatchEvent): Revision {
  return event.kind === 'put' ? event.kv.modRevision : event.revision;
}
