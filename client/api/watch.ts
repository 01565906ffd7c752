import type { Revision } from '../core/ids.ts';
import { checkInteger } from '../core/numbers.ts';
import type { NamesOf } from '../core/option-names.ts';
import type { PlainOptions } from '../core/plain-options.ts';
import { invalidArgument, isQuorateError } from '../core/quorate-error.ts';
import type { WatchFeed } from '../calls/stream/watch-feed.ts';
import { orAborted } from '../calls/waiting.ts';
import type { WatchStart } from '../calls/watch-starts.ts';
import { onAbort } from '../lib/on-abort.ts';
import { isSingleKey, type KeyRange, rangeAfter } from '../wire/key-range.ts';
import type { KeyValue } from '../wire/key-value.ts';
import type { RangeResult } from '../wire/kv-responses.ts';
import type { Consistency } from '../wire/request.ts';
import type { WatchEvent, WatchSpec } from '../wire/watch-wire.ts';
import { closableIterator } from './closable-iterator.ts';
import { traceWatch, type WatchTrace } from './tracing.ts';
import type { ListOptions } from './kv.ts';

/** Options of `client.watch`. */
export interface WatchOptions extends PlainOptions {
  /** The first revision to deliver events for. Default: only future events. Cannot be combined with `initial`. */
  readonly from?: Revision;
  /**
   * Wait for a `from` that the cluster has not reached yet. Default: false, so a `from` beyond the next revision yields
   * `resync` and logs a warning, because it usually comes from a cluster that was since restored or rebuilt.
   */
  readonly allowFuture?: boolean;
  /** Delivers the current entries of the range before the events. Default: false. */
  readonly initial?: boolean;
  /** Includes the previous entry of the key in each event. Default: false. */
  readonly prevKv?: boolean;
  /** Ends the watch. The loop over it then finishes without an error. */
  readonly signal?: AbortSignal;
}

export const WATCH_OPTIONS: NamesOf<WatchOptions> = {
  from: true,
  allowFuture: true,
  initial: true,
  prevKv: true,
  signal: true,
};

/** An item of a {@link Watch}. */
export type WatchBatch =
  /** One page of the range's entries at `revision`, only with the `initial` option. `synced` follows the last page. */
  | { readonly kind: 'initial'; readonly entries: readonly KeyValue[]; readonly revision: Revision }
  /** The watch is up to date through `revision`, and all later batches are newer. Not emitted with `from`. */
  | { readonly kind: 'synced'; readonly revision: Revision }
  /** Events in order. A batch never splits the events of one revision. `revision` is that of the last event. */
  | { readonly kind: 'events'; readonly events: readonly WatchEvent[]; readonly revision: Revision }
  /**
   * Undelivered events before `revision` are lost, because they were compacted or the cluster's history was replaced.
   * With `initial`, a new snapshot follows. Otherwise events continue from `revision`.
   */
  | { readonly kind: 'resync'; readonly revision: Revision };

/** The stream of events that feeds a watch. */
export type WatchSource = Pick<WatchFeed, 'next' | 'end' | 'isInterrupted' | 'requestProgress'>;

/** `client.watch`, as a dependency of the recipes. */
export type OpenWatch = (range: KeyRange, options: WatchOptions) => Watch;

export interface WatchDeps {
  /** Opens an event stream. `onBehind` receives the last fetched revision when a slow consumer pauses the stream. */
  readonly open: (spec: WatchSpec, onBehind: (revision: Revision) => void) => WatchSource;
  /** Where the watch starts without `from` and `initial`. Default: at the revision at which a member creates it. */
  readonly start?: WatchStart | undefined;
  /** Reads one page of the range. */
  readonly read: (range: KeyRange, options: ListOptions) => Promise<RangeResult>;
  /** Waits for the retry backoff after `failures` consecutive failures. Rejects if the signal aborts first. */
  readonly pause: (failures: number, signal: AbortSignal) => Promise<void>;
  /** Registers the watch with its client. Returns false if the client is closed. */
  readonly onBegin: (watch: Watch) => boolean;
  readonly onOver: (watch: Watch) => void;
  /** Called before an interrupted loop ends, and may throw instead. `isLeft` reports that its reader has ended it too. */
  readonly endLoop?: ((isLeft: () => boolean) => Promise<void>) | undefined;
}

type SnapshotEnd = { readonly revision: Revision; readonly isComplete: boolean };

const PAGE_SIZE = 1_000;
/** The last watch ID assigned in this process, for tracing. */
let watchCount = 0;

/**
 * An async iterable over the changes to a key or range. It resumes by itself after a connection failure, can be
 * iterated only once, and ends when the loop exits or the client closes. In a job, feed batch, cron run or `once`, a
 * closing client makes the loop throw CLOSED, so that the work is not recorded as done.
 *
 * @example
 * ```ts
 * for await (const batch of client.watch({ prefix: 'config/' })) {
 *   if (batch.kind === 'events') console.log(batch.events);
 * }
 * ```
 */
export class Watch implements AsyncIterable<WatchBatch> {
  readonly #range: KeyRange;
  readonly #options: WatchOptions;
  readonly #deps: WatchDeps;
  readonly #ending = new AbortController();
  #source: WatchSource | undefined;
  #pageSize = PAGE_SIZE;
  /** The most keys to request per page when listing the watched range. Lowered after each RESPONSE_TOO_LARGE. */
  #largestPage = PAGE_SIZE;
  #isTaken = false;
  #isLeft = false;
  /** The ID of this watch in traces; 0 until its first trace event. */
  #number = 0;
  #isOpened = false;
  #onResumed: ((revision: Revision) => void) | undefined;

  /** @internal */
  constructor(range: KeyRange, options: WatchOptions, deps: WatchDeps) {
    this.#range = range;
    this.#options = options;
    this.#deps = deps;
  }

  /** @internal Whether the watch has lost its connection and is waiting for a new one. */
  get isInterrupted(): boolean {
    return this.#source?.isInterrupted === true;
  }

  /** @internal Requests a batch without events, whose `revision` shows how far the watch is up to date. */
  requestProgress(): void {
    this.#source?.requestProgress();
  }

  /** @internal Calls `listener` after each reconnect, when the loop has received exactly the events up to `revision`. */
  onResumed(listener: (revision: Revision) => void): void {
    this.#onResumed = listener;
  }

  /** Ends the watch from outside its loop. Idempotent. */
  close(): void {
    this.#isLeft = true;
    this.interrupt();
  }

  /** @internal Ends the watch because its client is closing. */
  interrupt(): void {
    this.#ending.abort();
    this.#source?.end();
    this.#deps.onOver(this);
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<WatchBatch> {
    if (this.#isTaken) throw invalidArgument('a watch can be iterated only once');
    this.#isTaken = true;
    if (this.#options.initial === true && this.#options.from !== undefined) {
      throw invalidArgument('the watch options initial and from cannot be combined');
    }
    const first = parseStartRevision(this.#options.from);
    if (!this.#deps.onBegin(this)) this.interrupt();
    return closableIterator(this.#batches(first), () => this.close());
  }

  async *#batches(first: number | undefined): AsyncGenerator<WatchBatch, void, undefined> {
    const { signal, initial = false } = this.#options;
    const forget = onAbort(signal, () => this.close());
    try {
      if (!this.#ending.signal.aborted) yield* initial ? this.#snapshotAndEvents() : this.#events(first, false);
    } catch (error) {
      // Closing the watch aborts a pending read, which is not an error for the consumer.
      if (!this.#ending.signal.aborted) throw error;
    } finally {
      forget();
      this.interrupt();
    }
    if (!this.#isLeft) await this.#deps.endLoop?.(() => this.#isLeft || signal?.aborted === true);
  }

  /** Yields a snapshot and then the events after it. Starts over whenever a compaction or a restore leaves a gap. */
  async *#snapshotAndEvents(): AsyncGenerator<WatchBatch, void, undefined> {
    for (;;) {
      const state = yield* this.#snapshot();
      if (this.#ending.signal.aborted) return;
      if (state.isComplete) {
        yield { kind: 'synced', revision: state.revision };
        const compacted = yield* this.#events(state.revision + 1, true);
        if (compacted === undefined) return;
        yield this.#resync(compacted);
      } else {
        yield this.#resync(state.revision);
      }
    }
  }

  async *#snapshot(): AsyncGenerator<WatchBatch, SnapshotEnd, undefined> {
    let page = await this.#page(this.#range, 'linearizable');
    const { revision } = page;
    for (;;) {
      if (page.entries.length > 0) yield { kind: 'initial', entries: page.entries, revision };
      const last = page.entries.at(-1);
      if (!page.more || last === undefined || isSingleKey(this.#range)) return { revision, isComplete: true };
      try {
        page = await this.#page(rangeAfter(this.#range, last.keyBytes), { revision });
      } catch (error) {
        // FUTURE_REVISION means that the cluster's history was replaced after the first page was read.
        const isGone = isQuorateError(error, 'COMPACTED') || isQuorateError(error, 'FUTURE_REVISION');
        if (isGone) return { revision, isComplete: false };
        throw error;
      }
    }
  }

  /**
   * Reads one page of the watched range's current keys, retrying while the cluster is unreachable. A failure halves the
   * page size, because a page of large values may exceed the response limit or the timeout.
   */
  async #page(range: KeyRange, consistency: Consistency): Promise<RangeResult> {
    const { signal } = this.#ending;
    let failures = 0;
    for (;;) {
      try {
        const page = await this.#deps.read(range, { consistency, limit: this.#pageSize, signal });
        this.#pageSize = Math.min(this.#largestPage, 2 * this.#pageSize);
        return page;
      } catch (error) {
        const isTooLarge = isQuorateError(error, 'RESPONSE_TOO_LARGE') && this.#pageSize > 1;
        if (!isTooLarge && (!isQuorateError(error) || !error.retryable)) throw error;
        this.#pageSize = Math.ceil(this.#pageSize / 2);
        if (isTooLarge) {
          this.#largestPage = this.#pageSize;
          continue;
        }
      }
      failures += 1;
      await this.#deps.pause(failures, signal);
    }
  }

  /** Yields events. With `followsSnapshot`, it ends if events were lost, and returns the revision to continue at. */
  async *#events(
    from: number | undefined,
    followsSnapshot: boolean,
  ): AsyncGenerator<WatchBatch, Revision | undefined, undefined> {
    let start = from === undefined ? this.#deps.start : undefined;
    let first = from ?? start?.revision;
    let source = this.#open(first, followsSnapshot || start !== undefined);
    try {
      if (this.#ending.signal.aborted) return undefined;
      for (let notification = await source.next(); notification !== undefined; notification = await source.next()) {
        switch (notification.kind) {
          case 'began': {
            first ??= notification.revision + 1;
            const pendingWrites = start?.settled();
            if (pendingWrites !== undefined) await orAborted(pendingWrites, this.#ending.signal);
            if (this.#ending.signal.aborted) return undefined;
            if (start?.revision !== undefined && start.revision < first) {
              // A request of this client has overtaken the creation of the watcher.
              first = start.revision;
              source.end();
              source = this.#open(first, true);
              break;
            }
            const revision = from === undefined ? ((first - 1) as Revision) : notification.revision;
            if (!this.#isOpened) this.#trace('opened', revision);
            this.#isOpened = true;
            // A watch with `from` has past events pending, so it is not up to date.
            if (from === undefined) yield { kind: 'synced', revision };
            if (start?.isLost === true) yield this.#resync(first as Revision);
            break;
          }
          case 'resumed':
            this.#onResumed?.(notification.revision);
            break;
          case 'events':
            yield notification;
            break;
          case 'compacted':
            if (followsSnapshot) return notification.revision;
            [first, start] = [notification.revision, undefined];
            yield this.#resync(notification.revision);
            break;
        }
      }
      return undefined;
    } finally {
      source.end();
    }
  }

  /** `isKnown` means that the cluster has reached the revision before `from`. */
  #open(from: number | undefined, isKnown: boolean): WatchSource {
    const { prevKv = false, allowFuture = false } = this.#options;
    const spec = {
      range: this.#range,
      from,
      prevKv,
      isKnown,
      allowFuture,
      ...(this.#onResumed && { reportsResumes: true }),
    };
    this.#source = this.#deps.open(spec, (revision) => this.#trace('behind', revision));
    return this.#source;
  }

  #resync(revision: Revision): WatchBatch {
    this.#trace('resynced', revision);
    return { kind: 'resync', revision };
  }

  #trace(kind: WatchTrace['kind'], revision: Revision): void {
    if (this.#number === 0) this.#number = watchCount += 1;
    traceWatch(kind, this.#number, revision);
  }
}

/** Normalizes the `from` option. Also accepts a string or a bigint, which other etcd clients use for revisions. */
function parseStartRevision(from: unknown): number | undefined {
  if (from === undefined || from === null || from === '') return undefined;
  const isWritten = typeof from === 'string' || typeof from === 'bigint';
  const first = isWritten && Number.isSafeInteger(Number(from)) ? Number(from) : from;
  checkInteger('from', first, 0);
  // The first revision is 1. In the protocol, 0 would mean "only future events".
  return Math.max(1, Number(first));
}
