/**
 * Wraps an EngineBinding and validates every call, so that the engines of tests reject what RocksDB would mishandle. The
 * wrapper never interprets keys or values and never retries.
 */
import type { MessagePort } from 'node:worker_threads';
import type { EngineBinding } from './engine-binding.ts';
import { asEngineError, EngineError, engineLimits } from './engine.ts';
import type { Engine, EngineFiles, EngineIterator, EngineOp, KeyRange, Pair, Pause } from './engine.ts';

type Status = 'new' | 'opening' | 'readOnly' | 'open' | 'closed';

export class GuardedEngine implements Engine {
  readonly name: Engine['name'];
  readonly files: EngineFiles | undefined;
  readonly #binding: EngineBinding;
  /** The calls in flight, which `close` waits for. */
  readonly #inFlight = new Set<Promise<unknown>>();
  readonly #iterators = new Set<GuardedIterator>();
  #status: Status = 'new';
  #isBindingOpen = false;
  /** A failed write or flush is never retried, because the content of the disk is then unknown. */
  #failure: EngineError | undefined;
  #closing: Promise<void> | undefined;

  constructor(binding: EngineBinding) {
    this.#binding = binding;
    this.name = binding.name;
    this.files = binding.files;
  }

  async open({ isReadOnly } = { isReadOnly: false }): Promise<void> {
    if (this.#status === 'closed') throw closedError('open', this.#status);
    if (this.#status !== 'new') throw new EngineError('INVALID_ARGUMENT', 'open was called before');
    await this.#change(isReadOnly ? 'readOnly' : 'open', async () => {
      await this.#binding.open();
      this.#isBindingOpen = true;
      if (!isReadOnly) await this.#binding.enableWrites();
    });
  }

  async enableWrites(): Promise<void> {
    this.#assertOpen('enableWrites');
    if (this.#status === 'readOnly') await this.#change('open', () => this.#binding.enableWrites());
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async write(ops: readonly EngineOp[]): Promise<void> {
    this.#assertWritable('write');
    checkBatch(ops);
    if (ops.length > 0) await this.#trackWrite(this.#binding.write(ops));
  }

  async flush(): Promise<void> {
    this.#assertWritable('flush');
    await this.#trackWrite(this.#binding.flush());
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    const [value] = await this.getMany([key]);
    return value;
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    this.#assertOpen('getMany');
    checkLimit('keys of a read', keys.length, engineLimits.getKeysMax);
    for (const key of keys) checkKey(key);
    return keys.length === 0 ? [] : this.#track(this.#binding.getMany(keys));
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

  share(range: KeyRange, count: number): MessagePort | undefined {
    this.#assertOpen('share');
    checkRange(range);
    return this.#binding.share?.(range, count);
  }

  async compactRange(range: KeyRange): Promise<void> {
    this.#assertWritable('compactRange');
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

  /** Runs a step of opening. If it fails, the engine is closed. */
  async #change(status: Status, step: () => Promise<void>): Promise<void> {
    this.#status = 'opening';
    try {
      await this.#track(step());
    } catch (error: unknown) {
      await this.close();
      throw error;
    }
    // Keep the status if `close` was called meanwhile.
    if (this.#closing === undefined) this.#status = status;
  }

  async #close(): Promise<void> {
    this.#status = 'closed';
    await Promise.allSettled(this.#inFlight);
    await Promise.allSettled([...this.#iterators].map((iterator) => iterator.close()));
    if (this.#isBindingOpen) await this.#binding.close();
  }

  async #track<T>(work: Promise<T>): Promise<T> {
    this.#inFlight.add(work);
    try {
      return await work;
    } catch (error: unknown) {
      throw asEngineError(error);
    } finally {
      this.#inFlight.delete(work);
    }
  }

  #trackWrite(work: Promise<void>): Promise<void> {
    return this.#track(work).catch((error: unknown) => {
      this.#failure ??= asEngineError(error);
      throw error;
    });
  }

  #assertOpen(call: string): void {
    if (this.#status !== 'open' && this.#status !== 'readOnly') throw closedError(call, this.#status);
  }

  #assertWritable(call: string): void {
    this.#assertOpen(call);
    if (this.#status === 'readOnly') throw new EngineError('INVALID_ARGUMENT', `${call}: the engine is read-only`);
    const cause = this.#failure;
    if (cause !== undefined)
      throw new EngineError(cause.code, `refused: an earlier write failed (${cause.message})`, { cause });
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

function checkBatch(ops: readonly EngineOp[]): void {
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
}

function checkRange({ gte, lt }: KeyRange): void {
  checkKey(gte);
  checkKey(lt);
  checkLimit('bytes of the bounds of a range', gte.length + lt.length, engineLimits.keyBytesMax);
}

function checkKey(key: Buffer): void {
  checkBuffer('key', key);
  if (key.length === 0) throw new EngineError('INVALID_ARGUMENT', 'the key is empty');
  checkLimit('bytes of a key', key.length, engineLimits.keyBytesMax);
}

/** Rejects a plain Uint8Array, which RocksDB's binding would store as the text "1,2,3". */
function checkBuffer(what: string, bytes: unknown): void {
  if (!Buffer.isBuffer(bytes)) throw new EngineError('INVALID_ARGUMENT', `the ${what} is not a Buffer`);
}

function checkLimit(what: string, value: number, limit: number): void {
  if (value > limit) throw new EngineError('INVALID_ARGUMENT', `${value} ${what}, the limit is ${limit}`);
}
