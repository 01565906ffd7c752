/**
 * The RocksDB engine, as the member's thread sees it. It collects writes in one buffer, and passes them to the worker
 * thread when the buffer is full or another call needs them. GuardedEngine validates arguments and call order.
 */
import { truncate } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { startThread } from '../../../../common/platform/start-thread.ts';
import { messageOf } from '../../../lib/quorate-error.ts';
import { SerialQueue } from '../../../lib/serial-queue.ts';
import type { DiskCalls } from '../../disk-calls.ts';
import type { EngineBinding } from '../engine-binding.ts';
import {
  asEngineError,
  EngineError,
  type EngineIterator,
  type EngineOp,
  type KeyRange,
  type Pause,
} from '../engine.ts';
import { readCheckedManifest } from '../files/engine-folder.ts';
import { bytesOfOp, inSlices, isOneSlice } from '../slices.ts';
import { type Bounds, Caller } from './calls.ts';
import { buffersOf, forEachRecord, type Packed, RecordPacker } from './packed-records.ts';
import { StateFolder } from './state-folder.ts';
import type { WorkerSettings } from './worker.ts';

/** The writes that are collected for one commit. */
const COMMIT_BYTES = 256 * 1024;
/** A write waits while the worker has more than this left to commit. */
const BACKLOG_BYTES_MAX = 4 * 1024 * 1024;
/** Each flush appends to the manifest, which every start and check reads. RocksDB would replace it only at 1 GiB. */
const MANIFEST_BYTES_MAX = 1024 * 1024;
/** The worker keeps no objects, so a small young generation costs no time. */
const YOUNG_GENERATION_MB = 3;

export interface RocksdbOptions extends Partial<WorkerSettings> {
  /** Tracks commits, flushes and point reads, to detect a stalled disk. */
  readonly calls?: DiskCalls;
  /** Called when a commit fails in the background. The later writes reject too. */
  readonly onFailure?: (error: EngineError) => void;
  /** Default: MANIFEST_BYTES_MAX. */
  readonly manifestBytesMax?: number;
}

export class RocksdbBinding implements EngineBinding {
  readonly name = 'rocksdb';
  readonly files: StateFolder;
  readonly #options: RocksdbOptions;
  #thread: { readonly worker: Worker; readonly caller: Caller } | undefined;
  /** The database that `open` has found. */
  #found: string | undefined;
  /** True while there is no database, because `open` has found none and `enableWrites` has not created one yet. */
  #isAbsent = true;
  readonly #collected = new RecordPacker();
  /** Keeps later writes behind a large one, which is packed in slices. */
  readonly #writes = new SerialQueue();
  #backlogBytes = 0;
  /** Never rejects. */
  #lastCommit: Promise<void> = Promise.resolve();
  #failure: EngineError | undefined;
  #lastIterator = 0;

  /** `open` creates the folder `path` with mode 0700 if it is missing. */
  constructor(path: string, options: RocksdbOptions = {}) {
    this.files = new StateFolder(path);
    this.#options = options;
  }

  async open(): Promise<void> {
    try {
      // The worker loads the binding while this thread checks the files.
      const started = this.#startWorker();
      started.catch(() => undefined);
      this.#found = await this.files.lock();
      const manifest = this.#found === undefined ? undefined : await readCheckedManifest(this.#found);
      await started;
      if (this.#found === undefined || manifest === undefined) return;
      const path = this.#found;
      await this.#caller.call('open', [path, true]).catch(async (error: unknown) => {
        // A power failure has torn the last edit, which RocksDB rejects. All tables of the earlier edits are complete.
        if (manifest.tornAt === undefined || asEngineError(error).code !== 'CORRUPTION') throw error;
        await truncate(manifest.path, manifest.tornAt);
        await this.#caller.call('open', [path, true]);
      });
      this.#isAbsent = false;
    } catch (error: unknown) {
      await this.close();
      throw error;
    }
  }

  async enableWrites(): Promise<void> {
    await this.#caller.call('close', []);
    const path = await this.files.claim(this.#found);
    await this.files.opening(() => this.#caller.call('open', [path, false]));
    this.#isAbsent = false;
  }

  async close(): Promise<void> {
    const thread = this.#thread;
    this.#thread = undefined;
    try {
      this.files.assertInPlace();
    } catch {
      // RocksDB must close in any case. It can no longer reach the files at its path.
    }
    // After a failed write or flush, closing fails too.
    await thread?.caller.call('close', []).catch(() => undefined);
    await thread?.worker.terminate();
    this.files.release();
  }

  write(ops: readonly EngineOp[]): Promise<void> {
    if (!isOneSlice(ops, bytesOfOp)) return this.#writes.run(() => this.#writeLarge(ops));
    return this.#writes.isIdle ? this.#writeSmall(ops) : this.#writes.run(() => this.#writeSmall(ops));
  }

  async flush(): Promise<void> {
    await this.#writes.settled();
    this.#commitCollected();
    await this.#inPlace(() => this.#watch(this.#caller.call('flush', [])));
    if (this.files.manifestBytes <= (this.#options.manifestBytesMax ?? MANIFEST_BYTES_MAX)) return;
    // From damaged files, RocksDB would open an older state or none.
    if ((await this.files.findDamage()) !== undefined) return;
    await this.files.opening(() => this.#watch(this.#caller.call('renewManifest', [])));
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    if (this.#isAbsent) return keys.map(() => undefined);
    this.#commitCollected();
    const packer = new RecordPacker();
    for (const key of keys) packer.add(key, undefined);
    const packed = packer.take();
    const values: (Buffer | undefined)[] = [];
    const found = await this.#watch(this.#caller.call('getMany', [packed], buffersOf(packed)));
    forEachRecord(found, (_, value) => values.push(value));
    return values;
  }

  iterate(range: KeyRange): EngineIterator {
    if (this.#isAbsent) return { next: async () => [], close: async () => undefined };
    this.#commitCollected();
    this.#lastIterator += 1;
    // The first page reports a failure.
    this.#caller.call('openIterator', [this.#lastIterator, boundsOf(range)]).catch(() => undefined);
    return this.#caller.iterator(this.#lastIterator);
  }

  share(range: KeyRange, count: number): MessagePort {
    this.#commitCollected();
    const { port1, port2 } = new MessageChannel();
    this.#caller.call('share', [port1, boundsOf(range), count], [port1]).catch(() => port1.close());
    return port2;
  }

  async compactRange(range: KeyRange): Promise<void> {
    this.#commitCollected();
    await this.#inPlace(() => this.#caller.call('compact', [boundsOf(range)]));
  }

  allocatedBytes(): Promise<number> {
    return this.files.allocatedBytes();
  }

  /** A missing or short file is left to `findDamage`, and ends no member. */
  async checkFiles(pause: Pause): Promise<void> {
    this.files.assertInPlace();
    if (this.#isAbsent) return;
    try {
      let from: Uint8Array | undefined;
      do {
        await pause();
        from = await this.#caller.call('scrubBlocks', [from]);
      } while (from !== undefined);
      await this.#scrubMetadata();
    } catch (error: unknown) {
      if (!(error instanceof EngineError) || (await this.files.findDamage()) === undefined) throw error;
    }
  }

  /** A flush or compaction changes the manifest, and can delete a file that the check is about to read. */
  async #scrubMetadata(): Promise<void> {
    const before = this.files.manifestBytes;
    await this.#caller.call('scrubMetadata', []).catch((error: unknown) => {
      if (this.files.manifestBytes === before && !/No such file|NotFound/.test(messageOf(error))) throw error;
    });
  }

  get #caller(): Caller {
    if (this.#thread === undefined) throw new EngineError('CLOSED', 'the database is not open');
    return this.#thread.caller;
  }

  /** Rejects with UNSUPPORTED if the worker or the binding cannot load. */
  async #startWorker(): Promise<void> {
    const options = {
      workerData: { priority: this.#options.priority } satisfies WorkerSettings,
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    };
    const worker = startThread(() => new Worker(new URL('./worker.ts', import.meta.url), options));
    const caller = new Caller(worker);
    this.#thread = { worker, caller };
    let hasLoaded = false;
    worker.on('error', (cause: unknown) => {
      const error = hasLoaded
        ? asEngineError(cause)
        : new EngineError('UNSUPPORTED', `RocksDB cannot load: ${messageOf(cause)}. ${LOAD_ADVICE}`, { cause });
      caller.end(error);
      if (hasLoaded) this.#fail(error);
    });
    worker.on('exit', () => caller.end(new EngineError('CLOSED', 'the engine is closed')));
    // No database is open yet, so this call only waits for the worker.
    await caller.call('close', []);
    hasLoaded = true;
  }

  async #writeSmall(ops: readonly EngineOp[]): Promise<void> {
    pack(ops, this.#collected);
    if (this.#collected.bytes >= COMMIT_BYTES) this.#commitCollected();
    if (this.#backlogBytes > BACKLOG_BYTES_MAX) await this.#lastCommit;
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #writeLarge(ops: readonly EngineOp[]): Promise<void> {
    const packer = new RecordPacker();
    await inSlices(ops, bytesOfOp, (slice) => pack(slice, packer), nextTurn);
    this.#commitCollected();
    this.#commit(packer);
    await this.#writeSmall([]);
  }

  #commitCollected(): void {
    if (this.#collected.bytes > 0) this.#commit(this.#collected);
  }

  #commit(packer: RecordPacker): void {
    const { bytes } = packer;
    const batch: Packed = packer.take();
    const { calls } = this.#options;
    const commit = this.#caller.call('commit', [batch], buffersOf(batch));
    this.#backlogBytes += bytes;
    this.#lastCommit = (calls?.write(commit, bytes, false) ?? commit)
      .catch((error: unknown) => this.#fail(asEngineError(error)))
      .finally(() => (this.#backlogBytes -= bytes));
  }

  #fail(error: EngineError): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#options.onFailure?.(error);
  }

  /** Runs a call that creates files. If the folder is gone, that is reported instead of RocksDB's error. */
  async #inPlace(call: () => Promise<void>): Promise<void> {
    this.files.assertInPlace();
    await call().finally(() => this.files.assertInPlace());
  }

  #watch<T>(call: Promise<T>): Promise<T> {
    return this.#options.calls?.watch(call) ?? call;
  }
}

const LOAD_ADVICE =
  'Install quorate with its optional dependencies, on Linux, macOS or Windows for x64 or arm64, and exclude it from bundles';

function pack(ops: readonly EngineOp[], packer: RecordPacker): void {
  for (const op of ops) packer.add(op.key, op.type === 'put' ? op.value : undefined);
}

/** Copies the bounds, because a message would carry all of the pooled memory behind a small Buffer. */
function boundsOf({ gte, lt }: KeyRange): Bounds {
  return { gte: new Uint8Array(gte), lt: new Uint8Array(lt) };
}
