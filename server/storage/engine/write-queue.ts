/**
 * The queue for all of an engine's writes. It keeps batches in call order, has one write in flight, and merges the
 * waiting batches into the next write (group commit). It never retries: after a failed write, all later ones fail.
 *
 * Neither engine guarantees that a prefix of the unsynced batches survives a power failure: WAL recovery skips a block
 * that never reached the disk and keeps the later ones. So the queue carries an unsynced batch over: the next write
 * repeats it and is fsynced. Puts and deletes are idempotent, and no batch can survive without an earlier one:
 *
 *   U1 unsynced           WAL: U1           if U1 is lost, nothing follows it
 *   U2 unsynced, fsynced  WAL: U1 [U1 U2]   if the first U1 is lost, the second one restores it
 *   S3 synced             WAL: ... [S3]     all earlier writes were durable before S3 was issued
 */
import { isDiskFull } from '../files.ts';
import { EngineError, engineLimits, type EngineOp } from './engine.ts';

type Batch = readonly EngineOp[];
/**
 * Performs one engine write. Its first `repeated` batches were written before without fsync, and are written again so
 * that a power failure cannot lose them while it keeps the later ones.
 */
type WriteBatches = (batches: readonly Batch[], sync: boolean, repeated: number) => Promise<void>;

/**
 * The size limit for merging batches into one write. The engine's native addon copies each write on the main thread,
 * which blocks the event loop for about 1 ms per MiB.
 */
const GROUP_BYTES_MAX = 1024 * 1024;
/**
 * The largest write that may skip fsync. After a power failure, WAL recovery can lose an unsynced write but keep a
 * later one, so the next write repeats the unsynced data. Above this size, repeating costs more than an fsync.
 */
const CARRIED_BYTES_MAX = 64 * 1024;

interface WaitingBatch {
  readonly ops: Batch;
  readonly bytes: number;
  readonly sync: boolean;
  readonly done: PromiseWithResolvers<void>;
}

interface Group {
  readonly batches: readonly WaitingBatch[];
  readonly bytes: number;
  readonly sync: boolean;
}

export class WriteQueue {
  readonly #write: WriteBatches;
  readonly #mayLose: boolean;
  readonly #waiting: WaitingBatch[] = [];
  #running: Promise<void> | undefined;
  /** The batches of the last engine write, if it was not fsynced. They are copied into the next engine write. */
  #carried: readonly Batch[] = [];
  #failure: EngineError | undefined;

  /**
   * By default, a batch written without fsync is written again with the next write, so that a power failure cannot lose
   * it and keep a later batch. `mayLose` turns this off, for a bulk load that is not relied on until it is fsynced.
   */
  constructor(write: WriteBatches, mayLose = false) {
    this.#write = write;
    this.#mayLose = mayLose;
  }

  /** Queues a batch and resolves when it is written. `bytes` is the total size of its keys and values. */
  enqueue(ops: Batch, bytes: number, sync: boolean): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(laterFailure(this.#failure));
    if (this.#waiting.length >= engineLimits.waitingBatchesMax) {
      const text = `${this.#waiting.length} batches are already queued, the limit is ${engineLimits.waitingBatchesMax}`;
      return Promise.reject(new EngineError('INVALID_ARGUMENT', text));
    }
    const done = Promise.withResolvers<void>();
    this.#waiting.push({ ops, bytes, sync, done });
    this.#running ??= this.#run();
    return done.promise;
  }

  /** Resolves when no batch is queued or in flight. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  async #run(): Promise<void> {
    // Wait one microtask, so that all batches queued by the current synchronous code share a write.
    await Promise.resolve();
    while (this.#waiting.length > 0 && this.#failure === undefined) await this.#writeGroup(this.#takeGroup());
    this.#running = undefined;
  }

  #takeGroup(): Group {
    let bytes = 0;
    let count = 0;
    for (const { bytes: more } of this.#waiting) {
      if (count > 0 && bytes + more > GROUP_BYTES_MAX) break;
      bytes += more;
      count += 1;
    }
    const batches = this.#waiting.splice(0, count);
    return { batches, bytes, sync: batches.some(({ sync }) => sync) };
  }

  async #writeGroup({ batches, bytes, sync }: Group): Promise<void> {
    const fresh = batches.map(({ ops }) => ops).filter((ops) => ops.length > 0);
    const hasCarried = this.#carried.length > 0;
    const isTooLarge = bytes > CARRIED_BYTES_MAX && !this.#mayLose;
    const mustSync = sync || (hasCarried && fresh.length > 0) || isTooLarge;
    try {
      // Skip the write if there is no new batch and no unsynced batch to make durable.
      if (fresh.length > 0 || (hasCarried && mustSync)) {
        await this.#write([...this.#carried, ...fresh], mustSync, this.#carried.length);
        this.#carried = mustSync || this.#mayLose ? [] : fresh;
      }
    } catch (error: unknown) {
      this.#fail(asEngineError(error), batches);
      return;
    }
    for (const { done } of batches) done.resolve();
  }

  #fail(failure: EngineError, batches: readonly WaitingBatch[]): void {
    this.#failure = failure;
    for (const { done } of batches) done.reject(failure);
    for (const { done } of this.#waiting.splice(0)) done.reject(laterFailure(failure));
  }
}

export function asEngineError(error: unknown): EngineError {
  if (error instanceof EngineError) return error;
  return new EngineError(isDiskFull(error) ? 'NO_SPACE' : 'IO', `the engine failed: ${String(error)}`, {
    cause: error,
  });
}

function laterFailure(failure: EngineError): EngineError {
  return new EngineError(failure.code, `refused: an earlier write failed (${failure.message})`, { cause: failure });
}
