/**
 * An in-memory disk for tests and the simulator. It tracks which batches were fsynced, so a simulated power failure
 * loses only what a real engine may lose: whole unsynced batches, newest first.
 */
import { ownCopy } from '../../../common/own-copy.ts';
import { EngineError, type EngineOp } from './engine.ts';
import { SortedTable } from './sorted-table.ts';

type Batch = readonly EngineOp[];

/** Hooks for injecting delays and faults. A rejection fails the write, and with it the engine. */
export interface MemoryDiskHooks {
  /** Runs before a write's `batches` take effect. A simulated crash during this callback loses them. */
  readonly beforeWrite?: (batches: readonly Batch[], sync: boolean) => Promise<void> | void;
  /** Runs after the batches take effect and before they are durable. A crash during the hook may keep or lose them. */
  readonly beforeSync?: () => Promise<void> | void;
}

/** The simulated disk of one member. Only one engine can have it open at a time. */
export class MemoryDisk {
  /** The current content as reads see it, including unsynced batches. */
  readonly table: SortedTable;
  readonly #hooks: MemoryDiskHooks;
  /** The fsynced content, which survives any crash. */
  readonly #durable: SortedTable;
  #unsynced: Batch[] = [];
  #isLocked = false;
  #isCrashed = false;
  #nextWriteFailure: EngineError | undefined;
  #nextSyncFailure: EngineError | undefined;

  constructor(hooks: MemoryDiskHooks = {}, content: SortedTable = new SortedTable()) {
    this.#hooks = hooks;
    this.table = content;
    this.#durable = content.clone();
  }

  /** The number of batches that a crash could lose now. */
  get unsyncedBatches(): number {
    return this.#unsynced.length;
  }

  /** Makes the next write reject with `error` without changing anything. */
  failNextWrite(error: EngineError): void {
    this.#nextWriteFailure = error;
  }

  /** Makes the next synced write reject with `error` after it has taken effect, but before it is durable. */
  failNextSync(error: EngineError): void {
    this.#nextSyncFailure = error;
  }

  /**
   * Simulates a power failure. Returns a new disk with the fsynced content and the first `keepUnsynced` (default 0)
   * unsynced batches. Writes to the old disk never settle afterwards, so stop using it and its engine.
   */
  crash({
    keepUnsynced = 0,
    hooks = this.#hooks,
  }: {
    keepUnsynced?: number;
    hooks?: MemoryDiskHooks;
  } = {}): MemoryDisk {
    this.#isCrashed = true;
    const content = this.#durable.clone();
    for (const batch of this.#unsynced.slice(0, keepUnsynced)) content.apply(batch);
    return new MemoryDisk(hooks, content);
  }

  lock(): void {
    if (this.#isLocked) throw new EngineError('LOCKED', 'the memory disk is in use by another engine');
    this.#isLocked = true;
  }

  unlock(): void {
    this.#isLocked = false;
  }

  async write(batches: readonly Batch[], sync: boolean): Promise<void> {
    await this.#hooks.beforeWrite?.(batches, sync);
    await this.#stopIfCrashed();
    const writeFailure = this.#nextWriteFailure;
    this.#nextWriteFailure = undefined;
    if (writeFailure !== undefined) throw writeFailure;
    const copies = batches.map((batch) => batch.map(withOwnValue));
    for (const batch of copies) this.table.apply(batch);
    this.#unsynced.push(...copies);
    if (sync) await this.#sync();
  }

  async #sync(): Promise<void> {
    await this.#hooks.beforeSync?.();
    await this.#stopIfCrashed();
    const syncFailure = this.#nextSyncFailure;
    this.#nextSyncFailure = undefined;
    if (syncFailure !== undefined) throw syncFailure;
    for (const batch of this.#unsynced) this.#durable.apply(batch);
    this.#unsynced = [];
  }

  async #stopIfCrashed(): Promise<void> {
    if (this.#isCrashed) await new Promise<never>(() => undefined);
  }
}

function withOwnValue(op: EngineOp): EngineOp {
  return op.type === 'put' ? { type: 'put', key: op.key, value: ownCopy(op.value) } : op;
}
