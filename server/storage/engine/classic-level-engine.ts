/**
 * The LevelDB engine, built on the `classic-level` package. It has prebuilt binaries for every Node.js version and for
 * arm64, and is the default where RocksDB cannot load. GuardedEngine validates arguments and call order.
 */
import { mkdir } from 'node:fs/promises';
import type { ClassicLevel, OpenOptions } from 'classic-level';
import type { EngineBinding } from './engine-binding.ts';
import { EngineError, engineLimits } from './engine.ts';
import type { EngineErrorCode, EngineIterator, EngineOp, KeyRange } from './engine.ts';
import { systemErrorCode } from '../files.ts';
import { FileBinding, OPEN_OPTIONS } from './file-binding.ts';
import { openUnlessHeld } from './files/lock-file.ts';
import { type EngineOptions, GuardedEngine } from './guarded-engine.ts';
import { bytesOfOp, fillBatch, isOneSlice } from './slices.ts';

interface Database extends ClassicLevel<Buffer, Buffer> {
  /**
   * The method through which `abstract-level` passes a validated, encoded batch to LevelDB. The public `batch` first
   * copies and encodes each operation, which costs a third of a busy member's CPU time and is not needed for buffers.
   */
  _batch(operations: readonly EngineOp[], options: { readonly sync: boolean }): Promise<void>;
}

/** The memtable size. A large memtable yields fewer, larger table files. It also bounds the WAL replayed at startup. */
const WRITE_BUFFER_BYTES = 64 * 1024 * 1024;
/** With LevelDB's default of 2 MiB, a large state would need thousands of table files. */
const TABLE_FILE_BYTES = 16 * 1024 * 1024;
/** No table contains this key, so its compaction only flushes the memtable. */
const UNUSED_KEY = Buffer.from([0xff, 0xff]);

export class ClassicLevelEngine extends GuardedEngine {
  /** `location` is the database directory. `open` creates it with mode 0700 if it is missing. */
  constructor(location: string, options?: EngineOptions) {
    super(new ClassicLevelBinding(location, options), options);
  }
}

class ClassicLevelBinding extends FileBinding<Database> implements EngineBinding {
  readonly name = 'classic-level';

  async open(): Promise<void> {
    await mkdir(this.location, { recursive: true, mode: 0o700 });
    await this.files.check();
    const options = { ...OPEN_OPTIONS, writeBufferSize: WRITE_BUFFER_BYTES, maxFileSize: TABLE_FILE_BYTES };
    this.opened = await this.#open(options);
    await this.files.onOpened();
  }

  async close(): Promise<void> {
    await this.files.idle();
    await translated(this.database.close());
    this.files.close();
  }

  async write(batches: readonly (readonly EngineOp[])[], sync: boolean, repeated: number): Promise<void> {
    this.files.beforeWrite(sync);
    const operations = this.files.operationsOf(batches, repeated);
    const isSmall = isOneSlice(operations, bytesOfOp);
    const written = isSmall ? this.database._batch(operations, { sync }) : this.#writeLarge(operations, sync);
    await this.files.write(translated(written), operations, sync);
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return translated(this.database.getMany([...keys]));
  }

  iterate({ gte, lt }: KeyRange): EngineIterator {
    const highWaterMarkBytes = engineLimits.iterateBytesTarget;
    const iterator = this.database.iterator({ gte, lt, highWaterMarkBytes });
    const pinned: EngineIterator = {
      next: (maxEntries) => translated(iterator.nextv(maxEntries)),
      close: () => translated(iterator.close()),
    };
    return this.files.iterate({ gte, lt }, pinned);
  }

  async compactRange({ gte, lt }: KeyRange): Promise<void> {
    this.files.assertInPlace();
    return translated(this.database.compactRange(gte, lt));
  }

  protected async tryLock(): Promise<void> {
    await this.#open({ createIfMissing: false, errorIfExists: true });
  }

  protected flush(): Promise<void> {
    return translated(this.database.compactRange(UNUSED_KEY, UNUSED_KEY));
  }

  async #open(options: OpenOptions): Promise<Database> {
    const { ClassicLevel: Level } = await import('classic-level');
    // The constructor opens the database too, in the next microtask.
    return openUnlessHeld(this.location, async () => {
      const database = new Level(this.location, { keyEncoding: 'buffer', valueEncoding: 'buffer' }) as Database;
      await translated(database.open(options));
      return database;
    });
  }

  async #writeLarge(operations: readonly EngineOp[], sync: boolean): Promise<void> {
    const batch = this.database.batch();
    await fillBatch(batch, operations);
    await batch.write({ sync });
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
  const chain: Error[] = [];
  for (let link = error; link instanceof Error && chain.length < 5; link = link.cause) chain.push(link);
  const text = chain.map(({ message }) => message).join(': ');
  return new EngineError(engineCodeOf(chain.map(systemErrorCode), text), `classic-level: ${text}`, { cause: error });
}

function engineCodeOf(codes: readonly unknown[], text: string): EngineErrorCode {
  if (codes.includes('LEVEL_LOCKED')) return 'LOCKED';
  if (/No space left on device|Disk quota exceeded/.test(text)) return 'NO_SPACE';
  if (codes.includes('LEVEL_CORRUPTION') || /Corruption:/.test(text)) return 'CORRUPTION';
  return 'IO';
}
