/** Reads one watch of the client and records every batch. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '../../../../client/client.ts';
import type { WatchBatch, WatchOptions } from '../../../../client/api/watch.ts';
import { revision } from '../../../../client/core/ids.ts';
import type { KeyRange } from '../../../../client/wire/key-range.ts';
import { type WatchParams, type RecordedBatch, recordBatch, type Watched } from './watched.ts';

export interface ReaderOptions {
  readonly params: WatchParams;
  /** Closes the watch after this many batches, and starts a new one after the last delivered revision. */
  readonly hopsAfter?: number;
  /** Simulates a slow reader, which takes up to this long per batch. */
  readonly slowMs?: number;
}

export class Reader {
  readonly #client: Client;
  readonly #options: ReaderOptions;
  readonly #compactedRevision: () => number;
  readonly #batches: RecordedBatch[] = [];
  readonly #abort = new AbortController();
  readonly #done: Promise<void>;
  #last = Infinity;
  #gate: { readonly opens: Promise<void>; readonly open: () => void } | undefined;

  constructor(client: Client, options: ReaderOptions, compactedRevision: () => number) {
    this.#client = client;
    this.#options = options;
    this.#compactedRevision = compactedRevision;
    this.#done = this.#read();
    this.#done.catch(() => undefined);
  }

  get watched(): Watched {
    return { params: this.#options.params, received: this.#batches };
  }

  /** The revision up to which the reader has everything. An initial state only counts once `synced` has arrived. */
  get revision(): number {
    return this.#batches.findLast(({ kind }) => kind !== 'initial')?.revision ?? 0;
  }

  /** Stops reading until `goOn` is called. */
  pause(): void {
    let open = (): void => undefined;
    const opens = new Promise<void>((resolve) => {
      open = resolve;
    });
    this.#gate = { opens, open };
  }

  get isPaused(): boolean {
    return this.#gate !== undefined;
  }

  goOn(): void {
    this.#gate?.open();
    this.#gate = undefined;
  }

  /** Reads until revision `last`, which must change a watched key, or until the timeout. */
  async until(last: number, timeoutMs: number): Promise<void> {
    this.#last = last;
    if (this.revision >= last) this.#abort.abort();
    const timer = setTimeout(() => this.#abort.abort(), timeoutMs);
    await this.#done;
    clearTimeout(timer);
  }

  async #read(): Promise<void> {
    const { params, hopsAfter = Infinity } = this.#options;
    let from = params.from;
    for (let isFirst = true; ; isFirst = false) {
      let count = 0;
      for await (const batch of this.#watch(isFirst, from)) {
        await this.#take(batch);
        if (this.revision >= this.#last || this.#abort.signal.aborted) return;
        count += 1;
        // Only an `events` batch provides a revision to resume after.
        if (count >= hopsAfter && batch.kind === 'events') break;
      }
      if (count < hopsAfter) return;
      from = this.revision + 1;
    }
  }

  #watch(isFirst: boolean, from: number): AsyncIterable<WatchBatch> {
    const { key, rangeEnd, initial, prevKv } = this.#options.params;
    const range: KeyRange = rangeEnd === '' ? key : rangeEnd === '\0' ? { start: key } : { start: key, end: rangeEnd };
    const start: WatchOptions = isFirst && initial ? { initial } : from > 0 ? { from: revision(from) } : {};
    return this.#client.watch(range, { ...start, prevKv, signal: this.#abort.signal });
  }

  async #take(batch: WatchBatch): Promise<void> {
    this.#batches.push(recordBatch(batch, this.#compactedRevision()));
    const { slowMs = 0 } = this.#options;
    if (slowMs > 0) await delay((this.revision * 7919) % slowMs);
    await this.#gate?.opens;
  }
}
