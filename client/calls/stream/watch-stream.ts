/**
 * Multiplexes all watches of a client over one gRPC stream that fails over between members. A slow reader does not
 * block other watches: when its buffer is full, its watcher is canceled, and later re-created where it stopped.
 */
import { backoffMs } from '../../core/backoff.ts';
import type { Revision } from '../../core/ids.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { Queue } from '../../lib/queue.ts';
import { MalformedMessage } from '../../wire/byte-reader.ts';
import type { Namespace } from '../../wire/key-range.ts';
import {
  ALL_WATCHERS,
  readWatchResponse,
  type DecodedWatchResponse,
  watchCancelMessage,
  watchCreateMessage,
  watchProgressMessage,
  type WatchEvent,
  type WatchSpec,
} from '../../wire/watch-wire.ts';
import { faultOfText } from '../call-faults.ts';
import type { History } from '../history.ts';
import { MemberStream, type MemberStreamOptions } from './member-stream.ts';
import { WatchFeed } from './watch-feed.ts';
import { warnOfRefusal } from '../refusal-warnings.ts';

const METHOD = '/etcdserverpb.Watch/Watch';
/** How long the stream stays open without watches. Servers close connections that reset streams too often. */
const IDLE_MS = 1_000;
/** The retry count for `backoffMs` after a member temporarily rejects a watch. It selects the maximum backoff. */
const REFUSALS = 10;

export interface WatchStreamOptions extends MemberStreamOptions {
  readonly namespace: Namespace;
  readonly logger: Pick<Logger, 'warn'>;
  readonly history: Pick<History, 'isChanging' | 'saw' | 'verify'>;
}

export class WatchStream {
  readonly #options: WatchStreamOptions;
  /** Maps each watch to its watcher ID on the current stream, or to undefined if it has no watcher there. */
  readonly #feeds = new Map<WatchFeed, bigint | undefined>();
  readonly #byId = new Map<bigint, WatchFeed>();
  /** The events of each watcher's incomplete response, by watcher ID. The reader gets them with the last fragment. */
  readonly #fragments = new Map<bigint, WatchEvent[]>();
  /** The watches whose create request has no response yet. Members respond in this order. */
  #pending = new Queue<WatchFeed>();
  readonly #refused = new Map<WatchFeed, Timer>();
  /** The gRPC stream that carries the watches. It is closed and unset once there has been no watch for IDLE_MS. */
  #stream: MemberStream | undefined;
  /** The watches that have lost their stream or were rejected temporarily, and have not been created again. */
  readonly #interrupted = new WeakSet<WatchFeed>();
  #idle: Timer | undefined;

  constructor(options: WatchStreamOptions) {
    this.#options = options;
  }

  open(spec: WatchSpec, onFull: (deliveredRevision: Revision) => void = () => undefined): WatchFeed {
    const feed: WatchFeed = new WatchFeed(spec, {
      onFull,
      onRoom: () => this.#requestWatch(feed),
      onProgressWanted: () => {
        if (this.#feeds.get(feed) !== undefined) this.#stream?.send(watchProgressMessage());
      },
      onEnd: () => this.#forget(feed),
      isChanging: () => this.#options.history.isChanging,
      isInterrupted: () => this.#interrupted.has(feed) || (this.#stream?.state ?? 'connected') !== 'connected',
    });
    this.#idle?.cancel();
    this.#feeds.set(feed, undefined);
    if (this.#stream?.isOpen === false) this.#interrupted.add(feed);
    if (this.#stream === undefined) this.#begin();
    else this.#requestWatch(feed);
    return feed;
  }

  #begin(): void {
    const onReconnect = (member: string, reason: string): void => {
      for (const feed of this.#feeds.keys()) this.#interrupted.add(feed);
      this.#options.onReconnect(member, reason);
    };
    this.#stream = new MemberStream(
      METHOD,
      { ...this.#options, onReconnect },
      {
        onOpened: () => {
          for (const feed of this.#feeds.keys()) this.#requestWatch(feed);
        },
        onMessage: (bytes) => this.#onMessage(bytes),
        expectsReply: () => this.#pending.length > 0,
        onHistory: (revision) => {
          for (const feed of this.#feeds.keys()) feed.resetHistory(revision);
        },
        onLeft: () => this.#onLeft(),
        onOver: (error) => {
          const feeds = [...this.#feeds.keys()];
          this.#feeds.clear();
          this.#leave();
          for (const feed of feeds) {
            if (error === undefined) feed.end();
            else feed.fail(error);
          }
        },
      },
    );
    this.#stream.open();
  }

  #leave(): void {
    this.#idle?.cancel();
    this.#stream?.end();
    this.#stream = undefined;
  }

  #onLeft(): void {
    for (const timer of this.#refused.values()) timer.cancel();
    this.#refused.clear();
    this.#pending = new Queue();
    this.#byId.clear();
    this.#fragments.clear();
    for (const feed of this.#feeds.keys()) this.#feeds.set(feed, undefined);
  }

  // Outgoing requests.

  /** Sends a create request for the watch. Does nothing without an open stream: a new stream creates all watchers. */
  #requestWatch(feed: WatchFeed): void {
    if (this.#stream?.isOpen !== true || feed.isFull) return;
    this.#stream.send(watchCreateMessage(this.#options.namespace, feed.wanted));
    this.#pending.push(feed);
  }

  /** Cancels the server-side watcher of `feed`. The feed keeps its buffered events and the revision to resume from. */
  #release(feed: WatchFeed): void {
    const id = this.#feeds.get(feed);
    if (id === undefined) return;
    this.#feeds.set(feed, undefined);
    this.#cancel(id);
  }

  #cancel(id: bigint): void {
    this.#byId.delete(id);
    this.#fragments.delete(id);
    this.#stream?.send(watchCancelMessage(id));
  }

  #forget(feed: WatchFeed): void {
    this.#release(feed);
    this.#refused.get(feed)?.cancel();
    this.#refused.delete(feed);
    if (!this.#feeds.delete(feed) || this.#feeds.size > 0) return;
    this.#idle = this.#options.clock.setTimer(() => this.#leave(), IDLE_MS);
  }

  #resetHistory(feed: WatchFeed, revision: Revision): void {
    if (!this.#feeds.has(feed)) return;
    this.#release(feed);
    feed.resetHistory(revision);
    this.#requestWatch(feed);
  }

  /**
   * Handles a watch whose start revision `from` is ahead of the member. A linearizable read shows whether the member
   * only lags. If the whole cluster is behind `from`, the watch resyncs.
   */
  #verifyFrom(feed: WatchFeed, from: number): void {
    const rewind = (newest: Revision): void => {
      if (!this.#feeds.has(feed) || feed.unverifiedFrom === undefined) return;
      this.#options.logger.warn(
        `a watch starts from revision ${from}, but the newest revision of the cluster is ${newest}: the cluster may have been ` +
          'restored or rebuilt, so the watch resyncs. To wait for a future revision, set allowFuture',
      );
      this.#release(feed);
      feed.rewind(newest);
      this.#requestWatch(feed);
    };
    this.#options.history.verify({ deliveredRevision: from - 1, resetHistory: rewind });
  }

  // Incoming responses.

  #onMessage(bytes: Uint8Array): void {
    const response = readWatchResponse(bytes, this.#options.namespace?.length ?? 0);
    if (response.created) return this.#onCreated(response);
    if (response.watchId === ALL_WATCHERS) return this.#byId.forEach((one) => one.progressed(response.revision));
    // Responses for a canceled watcher may still arrive, and are ignored.
    const feed = this.#byId.get(response.watchId);
    if (feed === undefined) return;
    const events = this.#joined(response);
    if (events === undefined) return;
    if (events.length > 0 || !response.canceled) feed.take(events, response.revision);
    this.#options.history.saw(feed.deliveredRevision);
    if (response.canceled) this.#onCanceled(feed, response);
    else if (feed.isFull) this.#release(feed);
  }

  /** Returns the events of a response and its earlier fragments, or undefined if more fragments follow. */
  #joined({ watchId, events, fragment, canceled }: DecodedWatchResponse): readonly WatchEvent[] | undefined {
    if (!fragment && !this.#fragments.has(watchId)) return events;
    // A watcher that is canceled between fragments must not deliver a part of a revision.
    if (canceled) return [];
    const all = this.#fragments.get(watchId) ?? [];
    for (const event of events) all.push(event);
    if (fragment) this.#fragments.set(watchId, all);
    else this.#fragments.delete(watchId);
    return fragment ? undefined : all;
  }

  #onCreated(response: DecodedWatchResponse): void {
    const feed = this.#pending.shift();
    if (feed === undefined) throw new MalformedMessage('unexpected watch creation response');
    this.#stream?.resetBackoff();
    const { history } = this.#options;
    const isWanted = this.#feeds.has(feed);
    if (response.canceled) {
      if (isWanted) this.#onCanceled(feed, response);
    } else if (isWanted) {
      this.#release(feed);
      this.#feeds.set(feed, response.watchId);
      this.#byId.set(response.watchId, feed);
      this.#interrupted.delete(feed);
      feed.began(response.revision);
      if (feed.deliveredRevision === 0 && feed.unverifiedFrom !== undefined)
        this.#verifyFrom(feed, feed.unverifiedFrom);
      else if (response.revision >= feed.deliveredRevision) history.saw(feed.deliveredRevision);
      else
        history.verify({
          deliveredRevision: feed.deliveredRevision,
          resetHistory: (revision) => this.#resetHistory(feed, revision),
        });
    } else {
      this.#cancel(response.watchId);
    }
  }

  #onCanceled(feed: WatchFeed, { watchId, compactRevision, cancelReason, cancelDetail }: DecodedWatchResponse): void {
    this.#byId.delete(watchId);
    this.#fragments.delete(watchId);
    this.#feeds.set(feed, undefined);
    if (compactRevision > 0) {
      feed.compacted(compactRevision);
      return this.#requestWatch(feed);
    }
    const fault = faultOfText(cancelReason);
    // The token belongs to the stream, so the whole stream must be reopened with a new one.
    if (fault?.code === 'INVALID_AUTH_TOKEN') return this.#stream?.refresh();
    const detail = `the client retries, and has ${this.#feeds.size} watches`;
    if (fault !== undefined) warnOfRefusal(this.#options, 'watch', { code: fault.code, detail });
    if (fault === undefined || fault.retryable) return this.#retryLater(feed);
    feed.fail(
      new QuorateError(fault.code, {
        detail: cancelDetail ?? cancelReason,
        member: this.#stream?.member,
        outcome: 'notApplied',
      }),
    );
  }

  /** Retries a watch that the member rejected temporarily, after a random delay. */
  #retryLater(feed: WatchFeed): void {
    const { clock, random } = this.#options;
    this.#interrupted.add(feed);
    const again = (): void => {
      this.#refused.delete(feed);
      this.#requestWatch(feed);
    };
    this.#refused.set(feed, clock.setTimer(again, backoffMs(REFUSALS, random)));
  }
}
