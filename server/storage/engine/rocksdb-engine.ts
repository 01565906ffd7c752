/**
 * The RocksDB engine, built on the `rocksdb` package. Importing the package before it is compiled aborts
 * the process, so only `open` imports it, and callers must consult choose-engine.ts first. GuardedEngine validates
 * arguments and call order.
 */
import { mkdir } from 'node:fs/promises';
import type { Database, Iterator as RocksdbIterator, OpenOptions } from 'rocksdb';
import type { EngineBinding } from './engine-binding.ts';
import { EngineError, engineLimits } from './engine.ts';
import type { EngineErrorCode, EngineIterator, EngineOp, KeyRange, Pair } from './engine.ts';
import { FileBinding, OPEN_OPTIONS } from './file-binding.ts';
import { openUnlessHeld } from './files/lock-file.ts';
import { type EngineOptions, GuardedEngine } from './guarded-engine.ts';
import { loadedValue, storedValue } from './rocksdb-values.ts';
import { fillBatch } from './slices.ts';

/** The memtable size. The default of 4 MiB stalls a busy member (batch p99 of 1.9 ms instead of 0.35 ms). */
const WRITE_BUFFER_BYTES = 64 * 1024 * 1024;
/** The memtable size for a bulk load. It is small enough for the allocator to reuse the previous memtable's memory. */
const BULK_BUFFER_BYTES = 16 * 1024 * 1024;

export class RocksdbEngine extends GuardedEngine {
  /** `location` is the database directory. `open` creates it with mode 0700 if it is missing. */
  constructor(location: string, options?: EngineOptions) {
    super(new RocksdbBinding(location, options), options);
  }
}

class RocksdbBinding extends FileBinding<Database> implements EngineBinding {
  readonly name = 'rocksdb';
  readonly #bufferBytes: number;
  #hasFoundDiskFull = false;

  constructor(location: string, options?: EngineOptions) {
    super(location, options, loadedValue);
    this.#bufferBytes = options?.isBulkLoad ? BULK_BUFFER_BYTES : WRITE_BUFFER_BYTES;
  }

  async open(): Promise<void> {
    await mkdir(this.location, { recursive: true, mode: 0o700 });
    await this.files.check();
    this.opened = await this.#open({ ...OPEN_OPTIONS, writeBufferSize: this.#bufferBytes });
    await this.files.onOpened();
  }

  async close(): Promise<void> {
    await this.files.idle();
    // After a disk-full error, RocksDB's close waits for free space, which would keep the process from exiting.
    // It also deletes the files that it does not know, which in a foreign store are the data of that store.
    const mayClose = !this.#hasFoundDiskFull && !this.files.isForeign;
    if (mayClose) await call<void>((done) => this.database.close(done));
    this.files.close(mayClose);
  }

  async write(batches: readonly (readonly EngineOp[])[], sync: boolean, repeated: number): Promise<void> {
    this.files.beforeWrite(sync);
    // A chained batch costs half as much as an array of operations, whose objects the binding would have to inspect.
    const batch = this.database.batch();
    const operations = this.files.operationsOf(batches, repeated);
    const filling = fillBatch(batch, operations, storedValue);
    if (filling !== undefined) await filling;
    const written = call<void>((done) => batch.write({ sync }, done));
    await this.files.write(written, operations, sync).catch((error: unknown) => {
      this.#hasFoundDiskFull = error instanceof EngineError && error.code === 'NO_SPACE';
      throw error;
    });
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    // Unlike the binding's `get`, its `getMany` takes a RocksDB snapshot during the call, so it sees no later write.
    const values = await call<(Buffer | undefined)[]>((done) => {
      this.database.getMany([...keys], { asBuffer: true }, done);
    });
    return values.map((value) => (value === undefined ? undefined : loadedValue(value)));
  }

  iterate({ gte, lt }: KeyRange): EngineIterator {
    const highWaterMark = engineLimits.iterateBytesTarget;
    const pinned = new RocksdbBindingIterator(this.database.iterator({ gte, lt, highWaterMark }));
    return this.files.iterate({ gte, lt }, pinned);
  }

  async compactRange({ gte, lt }: KeyRange): Promise<void> {
    this.files.assertInPlace();
    await call<void>((done) => this.database.compactRange(gte, lt, done));
  }

  protected async tryLock(): Promise<void> {
    await this.#open({ createIfMissing: false, errorIfExists: true });
  }

  /** RocksDB flushes the memtable only if the compacted range contains one of its keys. */
  protected flush(key: Buffer): Promise<void> {
    return call<void>((done) => this.database.compactRange(key, key, done));
  }

  async #open(options: OpenOptions): Promise<Database> {
    const { default: rocksdb } = await import('rocksdb');
    const database = rocksdb(this.location);
    await openUnlessHeld(this.location, () => call<void>((done) => database.open(options, done)));
    return database;
  }
}

class RocksdbBindingIterator implements EngineIterator {
  readonly #iterator: RocksdbIterator;
  #isAtEnd = false;

  constructor(iterator: RocksdbIterator) {
    this.#iterator = iterator;
  }

  next(maxEntries: number): Promise<readonly Pair[]> {
    const pairs: Pair[] = [];
    let bytes = 0;
    const isFull = (): boolean => pairs.length >= maxEntries || bytes >= engineLimits.iterateBytesTarget;
    const add = (key: Buffer, value: Buffer): void => {
      pairs.push([key, loadedValue(value)]);
      bytes += key.length + value.length;
    };
    return call((done) => {
      const take = (error: Error | null | undefined, key?: Buffer, value?: Buffer): void => {
        if (error instanceof Error) return done(error, pairs);
        this.#isAtEnd = key === undefined || value === undefined;
        if (key !== undefined && value !== undefined) add(key, value);
        proceed();
      };
      const proceed = (): void => {
        // Drain the binding's read-ahead cache directly. Calling `next` for each pair would double the cost.
        const cache = this.#iterator.cache ?? [];
        while (cache.length > 1 && !isFull()) add(cache.pop() as Buffer, cache.pop() as Buffer);
        // Calling `next` again after the end would be an error.
        if (this.#isAtEnd || isFull()) done(null, pairs);
        else this.#iterator.next(take);
      };
      proceed();
    });
  }

  async close(): Promise<void> {
    await call<void>((done) => this.#iterator.end(done));
  }
}

function call<T>(start: (done: (error: Error | null | undefined, value: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => {
      if (error instanceof Error) reject(engineErrorFrom(error));
      else resolve(value);
    });
  });
}

/** Converts an error of the binding, which has only RocksDB's message text and no code. */
function engineErrorFrom(error: Error): EngineError {
  return new EngineError(classifyErrorText(error.message), `rocksdb: ${error.message}`, { cause: error });
}

function classifyErrorText(text: string): EngineErrorCode {
  if (/lock hold by current process|[Ww]hile lock file|LOCK: (Resource temporarily|No locks)/.test(text))
    return 'LOCKED';
  if (/No space left on device|Disk quota exceeded/.test(text)) return 'NO_SPACE';
  if (/Corruption:/.test(text)) return 'CORRUPTION';
  return 'IO';
}
