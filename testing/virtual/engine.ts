/**
 * The state engine of a virtual disk. Like RocksDB without its write-ahead log, it shows writes at once, and keeps them in
 * memory until a flush. It sometimes flushes by itself, and a crash keeps a prefix of the unflushed batches.
 */
import { type ByteString, byteStringFrom } from '../../server/lib/bytes.ts';
import type { Random } from '../../server/lib/random.ts';
import type { EngineBinding } from '../../server/storage/engine/engine-binding.ts';
import { EngineError, type EngineIterator, type EngineOp, type KeyRange } from '../../server/storage/engine/engine.ts';
import { takePage } from '../../server/storage/engine/memory-engine.ts';
import { SortedTable } from '../../server/storage/engine/sorted-table.ts';
import type { Device } from './device.ts';
import type { SimProcess } from './process.ts';

/** The engine flushes by itself after one of this many batches. */
const BATCHES_PER_OWN_FLUSH = 32;

type Batch = readonly EngineOp[];

export class VirtualState {
  /** Called with each batch that the engine accepts. */
  onWrite: ((batch: Batch) => void) | undefined;
  /** Called with the batches that have become durable. */
  onFlush: ((batches: readonly Batch[]) => void) | undefined;
  /** The number of iterators that the current process has open. */
  openIterators = 0;
  readonly #random: Random;
  #table = new SortedTable();
  /** Each unflushed batch, with the operations that undo it. */
  #unflushed: { readonly ops: Batch; readonly undo: Batch }[] = [];
  /** The number of batches written so far, of which the last ones are unflushed. */
  #written = 0;
  #user: SimProcess | undefined;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The current contents, including unflushed batches. */
  get table(): SortedTable {
    return this.#table;
  }
  get unflushedBatches(): number {
    return this.#unflushed.length;
  }
  get isLocked(): boolean {
    return this.#user?.isEnded === false;
  }

  lock(process: SimProcess): void {
    if (this.isLocked) throw new EngineError('LOCKED', 'the disk is in use by another process');
    this.crash();
    this.#user = process;
    this.openIterators = 0;
  }

  unlock(): void {
    this.#user = undefined;
  }

  write(ops: Batch): void {
    const undo = ops.map(({ key }): EngineOp => {
      const value = this.#table.get(byteStringFrom(key));
      return value === undefined ? { type: 'del', key } : { type: 'put', key, value };
    });
    this.#table.apply(ops);
    this.#unflushed.push({ ops, undo });
    this.#written += 1;
    this.onWrite?.(ops);
    if (this.#random.below(BATCHES_PER_OWN_FLUSH) === 0) this.#flushAllBut(0);
  }

  /** Returns a function that makes the batches durable that were written before this call. */
  beginFlush(): () => void {
    const written = this.#written;
    return () => this.#flushAllBut(this.#written - written);
  }

  /** Loses all unflushed batches, or a random suffix of them. Returns their number. */
  crash(): number {
    const { length } = this.#unflushed;
    if (length === 0) return 0;
    const lost = this.#unflushed.splice(this.#random.below(2) === 0 ? 0 : this.#random.below(length + 1));
    for (const { undo } of lost.toReversed()) this.#table.apply(undo);
    this.#flushAllBut(0);
    return lost.length;
  }

  /** Takes the contents of another engine, as a volume snapshot would. The unflushed batches may still be lost. */
  copyFrom(source: VirtualState): void {
    this.#table = source.#table.clone();
    this.#unflushed = [...source.#unflushed];
  }

  #flushAllBut(laterBatches: number): void {
    const flushed = this.#unflushed.splice(0, this.#unflushed.length - laterBatches);
    if (flushed.length > 0) this.onFlush?.(flushed.map(({ ops }) => ops));
  }
}

export class VirtualBinding implements EngineBinding {
  readonly name = 'memory';
  readonly files = undefined;
  readonly #state: VirtualState;
  readonly #device: Device;
  readonly #process: SimProcess;

  constructor(state: VirtualState, device: Device, process: SimProcess) {
    this.#state = state;
    this.#device = device;
    this.#process = process;
  }

  open(): Promise<void> {
    return this.#device.read(this.#process, () => {
      this.#state.lock(this.#process);
      this.#device.errors.length = 0;
    });
  }

  async enableWrites(): Promise<void> {}

  async close(): Promise<void> {
    if (this.#device.errors.length === 0) await this.flush().catch(() => undefined);
    await this.#device.atOnce(this.#process, () => this.#state.unlock());
  }

  write(ops: Batch): Promise<void> {
    this.#device.reach(this.#process, 'beforeWrite');
    return this.#device.atOnce(this.#process, () => this.#state.write(ops));
  }

  flush(): Promise<void> {
    if (this.#state.unflushedBatches === 0) return this.#device.atOnce(this.#process, () => undefined);
    return this.#device.write(this.#process, { needsSpace: true, sync: this.#state.beginFlush() });
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#device.read(this.#process, () => keys.map((key) => this.#state.table.get(byteStringFrom(key))));
  }

  iterate({ gte, lt }: KeyRange): EngineIterator {
    const unread: Iterator<readonly [ByteString, Buffer]> = this.#state.table
      .entries(byteStringFrom(gte), byteStringFrom(lt))
      .values();
    if (!this.#process.isEnded) this.#state.openIterators += 1;
    return {
      next: (maxEntries) => this.#device.read(this.#process, () => takePage(unread, maxEntries)),
      close: async () => {
        if (!this.#process.isEnded) this.#state.openIterators -= 1;
      },
    };
  }

  async compactRange(): Promise<void> {
    // The table frees deleted entries at once.
  }

  async allocatedBytes(): Promise<number> {
    return this.#state.table.bytes;
  }

  async checkFiles(): Promise<void> {
    // There are no files to scrub. Bits flip only while a member is down, and startup must detect that.
  }
}
