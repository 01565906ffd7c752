/** Pipelines unsynced bulk writes, so that the engine writes one batch while the caller prepares the next. */
import type { Engine, EngineOp } from './engine.ts';

export class WritePipeline {
  readonly #engine: Pick<Engine, 'write'>;
  readonly #inFlightMax: number;
  readonly #writes: Promise<void>[] = [];

  /** `inFlightMax` is the number of writes that may be in flight while the caller prepares another. */
  constructor(engine: Pick<Engine, 'write'>, inFlightMax: number) {
    this.#engine = engine;
    this.#inFlightMax = inFlightMax;
  }

  /**
   * Starts an unsynced write, and resolves once at most `inFlightMax` writes are outstanding, which may be before this one
   * finishes. Once a write fails, later calls reject with its error.
   */
  async write(ops: readonly EngineOp[]): Promise<void> {
    const write = this.#engine.write(ops, { sync: false });
    // Avoid an unhandled rejection. A later `write` or `end` reports the error.
    write.catch(() => undefined);
    this.#writes.push(write);
    if (this.#writes.length > this.#inFlightMax) await this.#endFirst();
  }

  /** Resolves when all writes have finished. */
  async end(): Promise<void> {
    while (this.#writes.length > 0) await this.#endFirst();
  }

  async #endFirst(): Promise<void> {
    const [first] = this.#writes;
    await first;
    // If the write failed, the `await` throws and it stays in `#writes`, so that every later call rejects too.
    void this.#writes.shift();
  }
}
