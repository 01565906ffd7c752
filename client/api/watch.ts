/** A watch as users see it: the state of a range first, if they like, and then everything that happens to it. */
import type { Revision } from '../core/ids.js';
import { checkInteger } from '../core/numbers.js';
import type { NamesOf } from '../core/option-names.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import type { WatchNotification } from '../calls/stream/watch-feed.js';
import { onAbort } from '../lib/on-abort.js';
import { isSingleKey, type KeyRange, rangeAfter } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import type { RangeResult } from '../wire/kv-responses.js';
import type { Consistency } from '../wire/request.js';
import type { WatchEvent } from '../wire/watch-wire.js';
import { endable } from './endable.js';
import { traceWatch, type WatchTrace } from './tracing.js';

export interface WatchOptions {
  /** The first revision of interest. Default: whatever happens from now on. Not together with `initial`. */
  readonly from?: Revision;
  /**
   * Wait for a `from` that the cluster has not reached yet. Default: false, so a `from` beyond the next revision yields
   * `resync` and logs a warning, because it usually comes from a cluster that was since restored or rebuilt.
   */
  readonly allowFuture?: boolean;
  /** Begin with the range as it is now. */
  readonly initial?: boolean;
  /** Add to each event the key as it was before. */
  readonly prevKv?: boolean;
  /** Ends the watch: the loop over it is left. */
  readonly signal?: AbortSignal;
}

/** The last one is that of keyspaces. Who misspells `from` would else miss events. */
export const WATCH_OPTIONS: NamesOf<WatchOptions & { readonly invalid: unknown }> = {
  from: true,
  allowFuture: true,
  initial: true,
  prevKv: true,
  signal: true,
  invalid: true,
};

export type WatchBatch =
  /** A part of the range as it was at `revision`. Only with `initial`; the next `synced` says that it is complete. */
  | { readonly kind: 'initial'; readonly entries: readonly KeyValue[]; readonly revision: Revision }
  /** Everything up to and with `revision` has been told; what comes next happened after it. Not with `from`. */
  | { readonly kind: 'synced'; readonly revision: Revision }
  /** In order; all events of one revision are in one batch. `revision` is that of the last. */
  | { readonly kind: 'events'; readonly events: readonly WatchEvent[]; readonly revision: Revision }
  /**
   * What happened before `revision` and was not told is lost: a compaction was faster than this reader, or the members have
   * another history than before. With `initial` the state follows anew; without, events go on from `revision`.
   */
  | { readonly kind: 'resync'; readonly revision: Revision };

/** One stream of events under a watch. */
export interface NewsSource {
  next(): Promise<WatchNotification | undefined>;
  end(): void;
}

export interface WatchPorts {
  /**
   * `isKnown`: `from` follows what was read. `onBehind` is called when the reader is so slow that no more events are fetched for
   * now, with the revision up to which they were.
   */
  readonly open: (
    range: KeyRange,
    from: number | undefined,
    prevKv: boolean,
    isKnown: boolean,
    onBehind: (revision: Revision) => void,
    allowFuture: boolean,
  ) => NewsSource;
  /** Reads a page of the range. */
  readonly read: (
    range: KeyRange,
    consistency: Consistency,
    limit: number,
    signal: AbortSignal,
  ) => Promise<RangeResult>;
  /** Waits a while before what failed so many times in a row is tried again. Rejects when the signal is aborted first. */
  readonly pause: (failures: number, signal: AbortSignal) => Promise<void>;
  /** False: the client is closed. */
  readonly onBegin: (watch: Watch) => boolean;
  readonly onOver: (watch: Watch) => void;
}

const PAGE_SIZE = 1_000;
/** Of this process, so far. */
let watchCount = 0;

/** Can be iterated once. Leaving the loop ends the watch; so does the end of its client. */
export class Watch implements AsyncIterable<WatchBatch> {
  readonly #range: KeyRange;
  readonly #options: WatchOptions;
  readonly #ports: WatchPorts;
  readonly #ending = new AbortController();
  #source: NewsSource | undefined;
  #pageSize = PAGE_SIZE;
  /** So many entries were not too many for one answer yet. */
  #largestPage = PAGE_SIZE;
  #isTaken = false;
  /** Among the watches of this process. 0: nobody wanted to know yet. */
  #number = 0;
  #isOpened = false;

  /** @internal */
  constructor(range: KeyRange, options: WatchOptions, ports: WatchPorts) {
    this.#range = range;
    this.#options = options;
    this.#ports = ports;
  }

  /** Ends the watch from outside its loop. Safe to call again. */
  close(): void {
    this.#ending.abort();
    this.#source?.end();
    this.#ports.onOver(this);
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<WatchBatch> {
    if (this.#isTaken) throw new QuorateError('INVALID_ARGUMENT', { detail: 'a watch can be iterated only once' });
    this.#isTaken = true;
    if (this.#options.initial === true && this.#options.from !== undefined) {
      throw new QuorateError('INVALID_ARGUMENT', { detail: 'a watch begins with the state, or from a revision' });
    }
    const first = firstOf(this.#options.from);
    if (!this.#ports.onBegin(this)) this.close();
    return endable(this.#batches(first), () => this.close());
  }

  async *#batches(first: number | undefined): AsyncGenerator<WatchBatch, void, undefined> {
    const { signal, initial = false } = this.#options;
    const forget = onAbort(signal, () => this.close());
    try {
      if (this.#ending.signal.aborted) return;
      if (initial) yield* this.#withState();
      else yield* this.#events(first, false);
    } catch (error) {
      // Ended from here, in the middle of a read.
      if (!this.#ending.signal.aborted) throw error;
    } finally {
      forget();
      this.close();
    }
  }

  /** The state and what follows it, and once more from the beginning whenever a compaction tears them apart. */
  async *#withState(): AsyncGenerator<WatchBatch, void, undefined> {
    for (;;) {
      const state = yield* this.#state();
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

  async *#state(): AsyncGenerator<
    WatchBatch,
    { readonly revision: Revision; readonly isComplete: boolean },
    undefined
  > {
    let page = await this.#page(this.#range, 'linearizable');
    const { revision } = page;
    for (;;) {
      if (page.entries.length > 0) yield { kind: 'initial', entries: page.entries, revision };
      const last = page.entries.at(-1);
      if (!page.more || last === undefined || isSingleKey(this.#range)) return { revision, isComplete: true };
      try {
        page = await this.#page(rangeAfter(this.#range, last.keyBytes), { revision });
      } catch (error) {
        // Of the future is a revision of a history that is gone.
        const isGone = isQuorateError(error, 'COMPACTED') || isQuorateError(error, 'FUTURE_REVISION');
        if (isGone) return { revision, isComplete: false };
        throw error;
      }
    }
  }

  /**
   * A watch waits for members that cannot be reached, in its state as in its events. A page of large values may be more than a member
   * sends, or than comes in time: then this page and those after it are smaller.
   */
  async #page(range: KeyRange, consistency: Consistency): Promise<RangeResult> {
    const { signal } = this.#ending;
    let failures = 0;
    for (;;) {
      try {
        const page = await this.#ports.read(range, consistency, this.#pageSize, signal);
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
      await this.#ports.pause(failures, signal);
    }
  }

  /** Returns the revision at which history begins after a compaction, if the state is to be read anew then. */
  async *#events(
    from: number | undefined,
    endsAtCompaction: boolean,
  ): AsyncGenerator<WatchBatch, Revision | undefined, undefined> {
    const onBehind = (revision: Revision): void => this.#tell('behind', revision);
    const { prevKv, allowFuture } = this.#options;
    const source = this.#ports.open(
      this.#range,
      from,
      prevKv ?? false,
      endsAtCompaction,
      onBehind,
      allowFuture ?? false,
    );
    this.#source = source;
    try {
      if (this.#ending.signal.aborted) return undefined;
      for (let news = await source.next(); news !== undefined; news = await source.next()) {
        switch (news.kind) {
          case 'began':
            if (!this.#isOpened) this.#tell('opened', news.revision);
            this.#isOpened = true;
            // From a revision on: how far back that lies, only the events themselves will show.
            if (from === undefined) yield { kind: 'synced', revision: news.revision };
            break;
          case 'events':
            yield news;
            break;
          case 'compacted':
            if (endsAtCompaction) return news.revision;
            yield this.#resync(news.revision);
            break;
        }
      }
      return undefined;
    } finally {
      source.end();
    }
  }

  #resync(revision: Revision): WatchBatch {
    this.#tell('resynced', revision);
    return { kind: 'resync', revision };
  }

  #tell(kind: WatchTrace['kind'], revision: Revision): void {
    if (this.#number === 0) this.#number = watchCount += 1;
    traceWatch(kind, this.#number, revision);
  }
}

/** The first revision to ask for. Programs in JavaScript may have it as text or as a bigint, as other clients give it. */
function firstOf(from: unknown): number | undefined {
  if (from === undefined || from === null || from === '') return undefined;
  const isWritten = typeof from === 'string' || typeof from === 'bigint';
  const first = isWritten && Number.isSafeInteger(Number(from)) ? Number(from) : from;
  checkInteger('from', first, 0);
  // History begins with 1. On the wire 0 means from now on.
  return Math.max(1, Number(first));
}
