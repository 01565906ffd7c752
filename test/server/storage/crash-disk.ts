/** A member's log and state in memory, with injected delays, faults and crashes. Only one store can have it open. */
import { ownCopy } from '../../../common/own-copy.ts';
import { type Engine, EngineError, type EngineFiles, type EngineOp } from '../../../server/storage/engine/engine.ts';
import { GuardedEngine } from '../../../server/storage/engine/guarded-engine.ts';
import { MemoryBinding } from '../../../server/storage/engine/memory-engine.ts';
import { SortedTable } from '../../../server/storage/engine/sorted-table.ts';
import type { LogFolder } from '../../../server/storage/log/log-folder.ts';
import { memoryLogFolder } from '../../../server/storage/log/memory-log-folder.ts';
import type { StoreDisk } from '../../../server/storage/store-disk.ts';

/**
 * `append`: a synced write of the log's folder, before it takes effect. `appended`: the same write, once it is durable.
 * `write`: a batch of the engine. `flush`: a flush of the engine, before it takes effect. `flushed`: after that.
 */
export type DiskStep = 'append' | 'appended' | 'write' | 'flush' | 'flushed';
/** Awaited at each step. A rejection fails the operation, and a crash during the call ends it. */
export type DiskHook = (step: DiskStep) => Promise<void> | void;

const SEGMENT_SIZES = { segmentBytes: 8 * 1024, reservedBytes: 512 };

/** Returns the file checks of an engine, which report a damaged table while `isDamaged` returns true. */
export function engineFiles(isDamaged: () => boolean): EngineFiles {
  return {
    hasLostLock: false,
    assertInPlace: () => undefined,
    findDamage: async () => (isDamaged() ? { description: 'a table', affectsReads: true } : undefined),
    repair: async () => [],
    hasRoom: async () => true,
  };
}

function copyOf(op: EngineOp): EngineOp {
  const key = ownCopy(op.key);
  return op.type === 'put' ? { type: 'put', key, value: ownCopy(op.value) } : { type: 'del', key };
}

export class CrashDisk {
  /** The state as reads see it. */
  readonly table: SortedTable;
  /** The files of the log. All of their content is durable. */
  readonly files: Map<string, Buffer>;
  onStep: DiskHook;
  readonly #flushed: SortedTable;
  #unflushed: (readonly EngineOp[])[] = [];
  #isLocked = false;
  #isCrashed = false;

  constructor(onStep: DiskHook = () => undefined, table = new SortedTable(), files = new Map<string, Buffer>()) {
    this.onStep = onStep;
    this.table = table;
    this.files = files;
    this.#flushed = table.clone();
  }

  /** The number of batches of the engine that a crash could lose now. */
  get unflushedBatches(): number {
    return this.#unflushed.length;
  }

  /** Makes the next `step` reject with `error`. */
  failNext(step: DiskStep, error: Error): void {
    const before = this.onStep;
    this.onStep = (reached) => {
      if (reached !== step) return before(reached);
      this.onStep = before;
      throw error;
    };
  }

  /** Returns a new disk with the log, the flushed state, and the first `keepUnflushed` later batches. This one then hangs. */
  crash({ keepUnflushed = 0, onStep = this.onStep } = {}): CrashDisk {
    this.#isCrashed = true;
    const copy = this.copy(keepUnflushed);
    copy.onStep = onStep;
    return copy;
  }

  /** Returns a disk without a hook that has the log, the flushed state, and the first `keepUnflushed` later batches. */
  copy(keepUnflushed = Infinity): CrashDisk {
    const table = this.#flushed.clone();
    for (const batch of this.#unflushed.slice(0, keepUnflushed)) table.apply(batch);
    return new CrashDisk(undefined, table, new Map([...this.files].map(([name, bytes]) => [name, Buffer.from(bytes)])));
  }

  /** Changes the state durably, as a faulty disk would. */
  tamper(ops: readonly EngineOp[]): void {
    this.table.apply(ops);
    this.#flushed.apply(ops);
  }

  /** Returns the unopened store, for one start of a member. */
  mount(files?: EngineFiles): StoreDisk {
    return { engine: this.newEngine(files), logFolder: this.#logFolder(), segmentSizes: SEGMENT_SIZES, logId: 1n };
  }

  newEngine(files?: EngineFiles): Engine {
    const binding = new MemoryBinding(this.table);
    const write = binding.write.bind(binding);
    binding.open = async () => {
      if (this.#isLocked) throw new EngineError('LOCKED', 'the disk is in use by another engine');
      this.#isLocked = true;
    };
    // Like RocksDB, the engine flushes when it closes.
    binding.close = async () => {
      this.#flushBatches(this.#unflushed.length);
      this.#isLocked = false;
    };
    binding.write = async (ops) => {
      await this.#step('write');
      // The buffers of a batch are parts of larger ones, which tests of retained memory would count.
      this.#unflushed.push(ops.map(copyOf));
      await write(ops);
    };
    binding.flush = async () => {
      const earlier = new Set(this.#unflushed);
      await this.#step('flush');
      this.#flushBatches(this.#unflushed.findLastIndex((batch) => earlier.has(batch)) + 1);
      await this.#step('flushed');
    };
    return new GuardedEngine(Object.assign<MemoryBinding, object>(binding, { files }));
  }

  #logFolder(): LogFolder {
    const folder = memoryLogFolder(() => this.#step('append'), this.files);
    return {
      ...folder,
      openSynced: async (name) => {
        const file = await folder.openSynced(name);
        return { ...file, write: (bytes, at) => file.write(bytes, at).then(() => this.#step('appended')) };
      },
    };
  }

  #flushBatches(count: number): void {
    for (const batch of this.#unflushed.splice(0, count)) this.#flushed.apply(batch);
  }

  async #step(step: DiskStep): Promise<void> {
    if (!this.#isCrashed) await this.onStep(step);
    if (this.#isCrashed) await new Promise<never>(() => undefined);
  }
}
