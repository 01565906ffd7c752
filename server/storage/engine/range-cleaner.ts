/**
 * Deletes unreferenced key ranges in small batches, interleaved with the engine's other writes. The caller decides what
 * is garbage. A crash during the cleanup is harmless, because the next startup finds the leftovers.
 */
import { SerialQueue } from '../../lib/serial-queue.ts';
import { EngineError, type Engine, type EngineOp, type KeyRange } from './engine.ts';

/** Keys deleted per batch. A batch of this size blocks the main thread for well under a millisecond. */
const SLICE_KEYS = 500;
/** After this many deletes the range is compacted, because scans would otherwise have to skip all the tombstones. */
const COMPACT_FROM_KEYS = 10_000;
/** After this many deleted bytes the range is compacted too, because a full disk gets no writes to trigger that. */
const COMPACT_FROM_BYTES = 16 * 1024 * 1024;

export class RangeCleaner {
  readonly #engine: Engine;
  readonly #queue = new SerialQueue();
  #isStopped = false;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Deletes the range after the ranges queued earlier. Resolves when it is empty or the cleaner is stopped. */
  clean(range: KeyRange): Promise<void> {
    return this.#queue.run(() => this.#deleteAll(range));
  }

  /** Deletes the range in the background. An engine error is ignored: a failed write also makes the next save fail. */
  cleanLater(range: KeyRange): void {
    this.clean(range).catch((error: unknown) => {
      if (!(error instanceof EngineError)) throw error;
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#queue.settled();
  }

  async #deleteAll(range: KeyRange): Promise<void> {
    let deleted = 0;
    let bytes = 0;
    const iterator = this.#engine.iterate(range);
    try {
      while (!this.#isStopped) {
        const pairs = await iterator.next(SLICE_KEYS);
        if (pairs.length === 0) break;
        await this.#engine.write(pairs.map(([key]): EngineOp => ({ type: 'del', key })));
        deleted += pairs.length;
        for (const [, value] of pairs) bytes += value.length;
      }
    } finally {
      await iterator.close();
    }
    const isMuch = deleted >= COMPACT_FROM_KEYS || bytes >= COMPACT_FROM_BYTES;
    if (isMuch && !this.#isStopped) await this.#engine.compactRange(range);
  }
}
