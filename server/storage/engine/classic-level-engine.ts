/**
 * The LevelDB engine, built on the `classic-level` package. It has prebuilt binaries for every Node.js version and for
 * arm64, and is the default where RocksDB cannot load. GuardedEngine validates arguments and call order.
 */
import { mkdir } from 'node:fs/promises';
import type { ClassicLevel, Iterator as LevelIterator } from 'classic-level';
import type { BindingIterator, EngineBinding } from './engine-binding.js';
import { EngineError, engineLimits } from './engine.js';
import type { EngineErrorCode, EngineOp, KeyRange, Pair, Pause } from './engine.js';
import { directoryBytes } from '../files.js';
import { EngineFiles } from './files/engine-files.js';
import { type EngineOptions, GuardedEngine } from './guarded-engine.js';
import { bytesOfOp, fillBatch, isOneSlice } from './slices.js';

type Database = ClassicLevel<Buffer, Buffer>;

/** The memtable size. A large memtable yields fewer, larger table files. It also bounds the WAL replayed at startup. */
const WRITE_BUFFER_BYTES = 64 * 1024 * 1024;
/** The block cache can be small: the current state is in memory, so only startup and old revisions read the engine. */
const CACHE_BYTES = 32 * 1024 * 1024;
/** With LevelDB's default of 2 MiB, a large state would need thousands of table files. */
const TABLE_FILE_BYTES = 16 * 1024 * 1024;
/** Well below the usual limit of 1,024 file descriptors, which peer and client connections also use. */
const OPEN_FILES_MAX = 500;

export class ClassicLevelEngine extends GuardedEngine {
  /** `location` is the database directory. `open` creates it with mode 0700 if it is missing. */
  constructor(location: string, options?: EngineOptions) {
    super(new ClassicLevelBinding(location), options);
  }
}

class ClassicLevelBinding implements EngineBinding {
  readonly name = 'classic-level';
  readonly location: string;
  readonly #files: EngineFiles;
  #opened: Database | undefined;

  constructor(location: string) {
    this.location = location;
    this.#files = new EngineFiles(location);
  }

  async open(): Promise<void> {
    await mkdir(this.location, { recursive: true, mode: 0o700 });
    const { ClassicLevel: Level } = await import('classic-level');
    const create = (): Database => new Level(this.location, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
    await this.#files.check(() => translated(create().open({ createIfMissing: false, errorIfExists: true })));
    const database = create();
    const options = {
      createIfMissing: true,
      compression: true,
      cacheSize: CACHE_BYTES,
      writeBufferSize: WRITE_BUFFER_BYTES,
      maxFileSize: TABLE_FILE_BYTES,
      maxOpenFiles: OPEN_FILES_MAX,
    };
    await translated(database.open(options));
    this.#opened = database;
  }

  async close(): Promise<void> {
    await translated(this.#database.close());
    this.#files.close();
  }

  async write(batches: readonly (readonly EngineOp[])[], sync: boolean, repeated: number): Promise<void> {
    const operations = this.#files.operationsOf(batches, repeated);
    const isSmall = isOneSlice(operations, bytesOfOp);
    const written = isSmall ? this.#database.batch(operations, { sync }) : this.#writeLarge(operations, sync);
    await this.#files.write(translated(written), operations.length, sync);
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return translated(this.#database.getMany([...keys]));
  }

  iterate({ gte, lt }: KeyRange): BindingIterator {
    const highWaterMarkBytes = engineLimits.iterateBytesTarget;
    const pinned = new ClassicLevelBindingIterator(this.#database.iterator({ gte, lt, highWaterMarkBytes }));
    return this.#files.iterate({ gte, lt }, pinned);
  }

  compactRange({ gte, lt }: KeyRange): Promise<void> {
    return translated(this.#database.compactRange(gte, lt));
  }

  allocatedBytes(): Promise<number> {
    return directoryBytes(this.location);
  }

  checkFiles(pause: Pause): Promise<void> {
    return this.#files.scrub(pause);
  }

  async #writeLarge(operations: readonly EngineOp[], sync: boolean): Promise<void> {
    const batch = this.#database.batch();
    await fillBatch(batch, operations);
    await batch.write({ sync });
  }

  get #database(): Database {
    if (this.#opened === undefined) throw new EngineError('CLOSED', 'the database is not open');
    return this.#opened;
  }
}

class ClassicLevelBindingIterator implements BindingIterator {
  readonly #iterator: LevelIterator<Database, Buffer, Buffer>;

  constructor(iterator: LevelIterator<Database, Buffer, Buffer>) {
    this.#iterator = iterator;
  }

  next(maxEntries: number): Promise<readonly Pair[]> {
    return translated(this.#iterator.nextv(maxEntries));
  }

  close(): Promise<void> {
    return translated(this.#iterator.close());
  }
}

async function translated<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error: unknown) {
    throw engineErrorFrom(error);
  }
}

/** Converts a classic-level error. A failed open has its reason in `cause`, and a full disk shows only in the text. */
function engineErrorFrom(error: unknown): EngineError {
  const chain = errorChain(error);
  const text = chain.map(({ message }) => message).join(': ');
  return new EngineError(codeOf(chain.map(codeOfError), text), `classic-level: ${text}`, { cause: error });
}

function codeOf(codes: readonly string[], text: string): EngineErrorCode {
  if (codes.includes('LEVEL_LOCKED')) return 'LOCKED';
  if (/No space left on device|Disk quota exceeded/.test(text)) return 'NO_SPACE';
  if (codes.includes('LEVEL_CORRUPTION') || /Corruption:/.test(text)) return 'CORRUPTION';
  return 'IO';
}

function errorChain(error: unknown): readonly Error[] {
  const chain: Error[] = [];
  for (let link = error; link instanceof Error && chain.length < 5; link = link.cause) chain.push(link);
  return chain;
}

function codeOfError(error: Error): string {
  return 'code' in error && typeof error.code === 'string' ? error.code : '';
}
