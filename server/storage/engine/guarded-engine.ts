/**
 * Wraps an EngineBinding and validates every call. The native bindings crash the process if called before open or after
 * close, write garbage for a key that is not a Buffer, and treat an empty bound as no bound. The wrapper never
 * interprets keys or values and never retries.
 */
import type { EngineBinding } from './engine-binding.ts';
import { EngineError, engineLimits } from './engine.ts';
import type { Damage, Engine, EngineIterator, EngineName, EngineOp, KeyRange, Pair, Pause } from './engine.ts';
import type { DiskCalls } from '../disk-calls.ts';
import { syncFolder } from '../files.ts';
import { repeatedOp } from './files/wal-sequence.ts';
import { asEngineError, WriteQueue } from './write-queue.ts';

type Status = 'new' | 'opening' | 'open' | 'closed';

export interface EngineOptions {
  /** Tracks all writes and point reads, to detect a stalled disk. */
  readonly calls?: DiskCalls;
  /**
   * Bulk load mode, for restores: batches are not fsynced unless `sync` is set, and `close` makes all data durable.
   * The data must not be relied on before that.
   */
  readonly isBulkLoad?: boolean;
  /** Called with a description of the damage after the engine has repaired its WAL. */
  readonly onWalRepaired?: (description: string) => void;
}

export class GuardedEngine implements Engine {
  readonly #binding: EngineBinding;
  readonly #queue: WriteQueue;
  readonly #calls: DiskCalls | undefined;
  readonly #isBulkLoad: boolean;
  /** The reads and compactions in flight, which `close` waits for. These promises never reject. */
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #iterators = new Set<GuardedIterator>();
  #status: Status = 'new';
  #opening: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  constructor(binding: EngineBinding, { calls, isBulkLoad = false }: EngineOptions = {}) {
    this.#binding = binding;
    this.#calls = calls;
    this.#isBulkLoad = isBulkLoad;
    this.#queue = new WriteQueue((batches, sync, repeated) => {
      const write = binding.write(batches, sync, repeated);
      return calls === undefined ? write : calls.write(write, sync);
    }, isBulkLoad);
  }

  get name(): EngineName {
    return this.#binding.name;
  }

  get location(): string | undefined {
    return this.#binding.location;
  }

  async open(): Promise<void> {
    if (this.#status === 'closed') throw closedError('open', this.#status);
    if (this.#status !== 'new') throw new EngineError('INVALID_ARGUMENT', 'open was called before');
    this.#status = 'opening';
    this.#opening = this.#binding.open();
    try {
      await this.#opening;
    } catch (error: unknown) {
      this.#status = 'closed';
      this.#closing = Promise.resolve();
      throw asEngineError(error);
    }
    // Keep the status if `close` was called while the binding was opening.
    if (this.#status === 'opening') this.#status = 'open';
  }

  async refuseLocked(): Promise<void> {
    await this.#binding.refuseLocked?.();
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async write(ops: readonly EngineOp[], options: { readonly sync: boolean }): Promise<void> {
    this.#assertOpen('write');
    const bytes = checkBatch(ops);
    if (this.#calls !== undefined) this.#calls.writtenBytes += bytes;
    return this.#queue.enqueue(ops, bytes, options.sync);
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    const [value] = await this.getMany([key]);
    return value;
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    this.#assertOpen('getMany');
    checkLimit('keys of a read', keys.length, engineLimits.getKeysMax);
    for (const key of keys) checkKey(key);
    if (keys.length === 0) return [];
    const read = this.#binding.getMany(keys);
    return this.#track(this.#calls?.watch(read) ?? read);
  }

  iterate(range: KeyRange): EngineIterator {
    this.#assertOpen('iterate');
    checkRange(range);
    const iterator: GuardedIterator = new GuardedIterator(this.#binding.iterate(range), () => {
      this.#iterators.delete(iterator);
    });
    this.#iterators.add(iterator);
    return iterator;
  }

  async compactRange(range: KeyRange): Promise<void> {
    this.#assertOpen('compactRange');
    checkRange(range);
    return this.#track(this.#binding.compactRange(range));
  }

  async allocatedBytes(): Promise<number> {
    this.#assertOpen('allocatedBytes');
    return this.#track(this.#binding.allocatedBytes());
  }

  async checkFiles(pause: Pause): Promise<void> {
    this.#assertOpen('checkFiles');
    return this.#track(this.#binding.checkFiles(pause));
  }

  async findDamage(): Promise<Damage | undefined> {
    this.#assertOpen('findDamage');
    return this.#track(Promise.resolve(this.#binding.findDamage?.()));
  }

  async repairFiles(): Promise<string | undefined> {
    this.#assertOpen('repairFiles');
    return this.#track(Promise.resolve(this.#binding.repairFiles?.()));
  }

  async repairWal(): Promise<void> {
    this.#assertOpen('repairWal');
    const isDue = await this.#track(Promise.resolve(this.#binding.prepareWalRepair?.()));
    // The repair is part of a write, so that the queue holds back all others. This write changes no key.
    if (isDue === true) await this.write([repeatedOp(0)], { sync: true });
  }

  hasLostLock(): boolean {
    return this.#binding.hasLostLock?.() ?? false;
  }

  async #close(): Promise<void> {
    const wasNew = this.#status === 'new';
    this.#status = 'closed';
    if (wasNew) return;
    try {
      await this.#opening;
    } catch {
      return; // The open failed and reported its error, so there is nothing to close.
    }
    await this.#queue.idle();
    await Promise.all(this.#inFlight);
    await Promise.all([...this.#iterators].map((iterator) => iterator.close()));
    if (this.#binding.prepareWalRepair !== undefined) await this.#repairWalBeforeClose();
    await this.#binding.close();
    if (!this.#isBulkLoad || this.location === undefined) return;
    await syncFolder(this.location).catch((error: unknown) => {
      throw asEngineError(error);
    });
  }

  /** The memtable has the only copy of the writes of a damaged WAL, and the engines discard it when they close. */
  async #repairWalBeforeClose(): Promise<void> {
    try {
      await this.#binding.findDamage?.();
      if ((await this.#binding.prepareWalRepair?.()) === true) await this.#queue.enqueue([repeatedOp(0)], 0, true);
    } catch {
      // The engine must release its lock in any case. The next start reports the damage that remains.
    }
  }

  async #track<T>(work: Promise<T>): Promise<T> {
    const settled = work.then(
      () => undefined,
      () => undefined,
    );
    this.#inFlight.add(settled);
    try {
      return await work;
    } catch (error: unknown) {
      throw asEngineError(error);
    } finally {
      this.#inFlight.delete(settled);
    }
  }

  #assertOpen(call: string): void {
    if (this.#status !== 'open') throw closedError(call, this.#status);
  }
}

/** Allows one `next` at a time, which `close` waits for. After any close, `next` rejects with CLOSED. */
class GuardedIterator implements EngineIterator {
  readonly #binding: EngineIterator;
  readonly #onClosed: () => void;
  #nexting: Promise<unknown> | undefined;
  #closing: Promise<void> | undefined;

  constructor(binding: EngineIterator, onClosed: () => void) {
    this.#binding = binding;
    this.#onClosed = onClosed;
  }

  async next(maxEntries: number): Promise<readonly Pair[]> {
    if (this.#closing !== undefined) throw new EngineError('CLOSED', 'next was called on a closed iterator');
    if (this.#nexting !== undefined) throw new EngineError('INVALID_ARGUMENT', 'next is still in flight');
    if (!Number.isSafeInteger(maxEntries) || maxEntries < 1) {
      throw new EngineError('INVALID_ARGUMENT', `maxEntries is ${maxEntries}, it must be at least 1`);
    }
    checkLimit('entries of one next', maxEntries, engineLimits.iterateEntriesMax);
    const work = this.#binding.next(maxEntries);
    this.#nexting = work;
    try {
      return await work;
    } catch (error: unknown) {
      throw asEngineError(error);
    } finally {
      this.#nexting = undefined;
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    try {
      await this.#nexting;
    } catch {
      // Ignore the error of the pending `next` call: its caller receives it. Closing only has to wait for that call.
    }
    await this.#binding.close();
    this.#onClosed();
  }
}

function closedError(call: string, status: Status): EngineError {
  const text = status === 'closed' ? 'the engine is closed' : 'the engine is not open yet';
  return new EngineError('CLOSED', `${call}: ${text}`);
}

function checkBatch(ops: readonly EngineOp[]): number {
  checkLimit('operations of a batch', ops.length, engineLimits.batchOpsMax);
  let bytes = 0;
  for (const op of ops) {
    checkKey(op.key);
    bytes += op.key.length;
    if (op.type === 'put') {
      checkBuffer('value', op.value);
      checkLimit('bytes of a value', op.value.length, engineLimits.valueBytesMax);
      bytes += op.value.length;
    }
  }
  checkLimit('bytes of a batch', bytes, engineLimits.batchBytesMax);
  return bytes;
}

function checkRange({ gte, lt }: KeyRange): void {
  checkKey(gte);
  checkKey(lt);
}

function checkKey(key: Buffer): void {
  checkBuffer('key', key);
  if (key.length === 0) throw new EngineError('INVALID_ARGUMENT', 'the key is empty');
  checkLimit('bytes of a key', key.length, engineLimits.keyBytesMax);
}

/** Rejects a plain Uint8Array, which the bindings would store as the text "1,2,3". */
function checkBuffer(what: string, bytes: unknown): void {
  if (!Buffer.isBuffer(bytes)) throw new EngineError('INVALID_ARGUMENT', `the ${what} is not a Buffer`);
}

function checkLimit(what: string, value: number, limit: number): void {
  if (value > limit) throw new EngineError('INVALID_ARGUMENT', `${value} ${what}, the limit is ${limit}`);
}
