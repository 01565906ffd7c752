/**
 * The disk of one member, which survives restarts and behaves like the real storage engines. Each write call is one
 * block. Blocks take effect in order, and a sync makes all earlier blocks durable. A power cut may lose any unsynced
 * block, even while it keeps a later one, because the engines skip gaps in their logs. A torn block fails its checksum
 * and counts as lost. A block whose sync failed does not become durable through a later sync.
 */
import { type ByteString, byteStringFrom } from '../../server/lib/bytes.ts';
import type { Random } from '../../server/lib/random.ts';
import { SortedKeys } from '../../server/lib/sorted-keys.ts';
import { EngineError, type EngineOp } from '../../server/storage/engine/engine.ts';
import { chance, pick } from './draws.ts';
import type { SimProcess } from './process.ts';
import type { VirtualTime } from './time.ts';

/** The points in a write at which a process may crash. */
export type WriteMoment = 'beforeWrite' | 'beforeSync' | 'afterSync';

/** The latencies and faults of one disk. Times are in true ms. */
export interface DiskBehavior {
  writeMs(): number;
  syncMs(): number;
  readMs(): number;
  /** Called when a write is about to take effect. Returns the error to fail it with, or undefined. */
  writeError(): EngineError | undefined;
  syncError(): EngineError | undefined;
  /** Called at each crash point of a write. If the process crashes here, the rest of the write does not happen. */
  reached(moment: WriteMoment): void;
  /** Called when a read completes after an operation that was issued later. */
  readOvertaken(): void;
}

/** Which unsynced blocks survive a power cut: none, all, a prefix, a suffix or a random subset. */
export const CUT_KINDS = ['none', 'all', 'first', 'last', 'some'] as const;
export type CutKind = (typeof CUT_KINDS)[number];

interface Block {
  readonly ops: readonly EngineOp[];
  /** The previous value for each operation, used to undo the block. */
  readonly before: readonly (Buffer | undefined)[];
  readonly keys: readonly ByteString[];
  /** A sync of this block failed. The kernel has marked it clean, although it is not on the disk. */
  isForgotten: boolean;
}

export class VirtualDisk {
  readonly #time: VirtualTime;
  readonly #behavior: DiskBehavior;
  /** The current contents, including unsynced writes. */
  readonly #table = new SortedKeys<Buffer>();
  #unsynced: Block[] = [];
  #bytes = 0;
  /** Sequence number of the latest read or write, used to detect reordering. */
  #issued = 0;
  #lastCompleted = 0;
  /** An operation has failed since the disk was last opened. */
  #hasFailed = false;
  #user: SimProcess | undefined;
  #openIterators = 0;

  constructor(time: VirtualTime, behavior: DiskBehavior) {
    this.#time = time;
    this.#behavior = behavior;
  }

  get unsyncedBlocks(): number {
    return this.#unsynced.length;
  }
  get hasFailed(): boolean {
    return this.#hasFailed;
  }
  get bytes(): number {
    return this.#bytes;
  }
  /** The number of iterators that the current process has open. */
  get openIterators(): number {
    return this.#openIterators;
  }

  /** Opens the disk for a process. Like engine recovery, this makes everything that it finds durable. */
  open(process: SimProcess): void {
    if (this.#user?.isEnded === false) throw new EngineError('LOCKED', 'the disk is in use by another process');
    this.#user = process;
    this.#hasFailed = false;
    this.#openIterators = 0;
    for (const block of this.#unsynced) block.isForgotten = false;
    if (this.#unsynced.length > 0) this.sync();
  }

  close(): void {
    this.#user = undefined;
  }

  /** Simulates a power cut and returns the number of lost blocks. The process that uses the disk must have ended. */
  cut(random: Random, kind: CutKind): number {
    const blocks = this.#unsynced;
    this.#unsynced = [];
    if (blocks.length === 0) return 0;
    const kept = keptBlocks(blocks, random, kind);
    for (const block of [...blocks].reverse()) this.#undo(block);
    for (const block of kept) this.#put(block.ops);
    this.afterCut?.(new Map(this.entries('')));
    return blocks.length - kept.length;
  }

  /** Hooks for a subclass that checks the contents. They are called when the disk has changed. */
  protected afterWrite?(ops: readonly EngineOp[]): void;
  protected afterSync?(durable: readonly { readonly ops: readonly EngineOp[] }[]): void;
  protected afterCut?(contents: ReadonlyMap<ByteString, Buffer>): void;

  write(process: SimProcess, batches: readonly (readonly EngineOp[])[], sync: boolean): Promise<void> {
    const ops = batches.length === 1 ? (batches[0] ?? []) : batches.flat();
    const done = Promise.withResolvers<void>();
    this.#issued += 1;
    const number = this.#issued;
    this.#behavior.reached('beforeWrite');
    this.#later(process, this.#behavior.writeMs(), done.reject, () => {
      this.#fail(this.#behavior.writeError());
      this.#takeEffect(ops);
      this.#lastCompleted = Math.max(this.#lastCompleted, number);
      this.#behavior.reached('beforeSync');
      if (sync)
        this.#later(process, this.#behavior.syncMs(), done.reject, () => this.#finishSync(process, done.resolve));
      else process.run(done.resolve);
    });
    return done.promise;
  }

  getMany(process: SimProcess, keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.read(process, () => keys.map((key) => this.#table.get(byteStringFrom(key))));
  }

  /** Returns the current key-value pairs in the range, sorted by key. */
  entries(gte: ByteString, lt?: ByteString): readonly (readonly [ByteString, Buffer])[] {
    const pairs: (readonly [ByteString, Buffer])[] = [];
    this.#table.scan(gte, lt, Infinity, (value, key) => pairs.push([key, value]) > 0);
    return pairs;
  }

  stored(key: ByteString): Buffer | undefined {
    return this.#table.get(key);
  }

  iteratorOpened(): void {
    this.#openIterators += 1;
  }
  iteratorClosed(): void {
    this.#openIterators -= 1;
  }

  /** Resolves with `answer()` after a random read latency. Reads may complete out of order. */
  read<T>(process: SimProcess, answer: () => T): Promise<T> {
    const done = Promise.withResolvers<T>();
    this.#issued += 1;
    const number = this.#issued;
    this.#later(process, this.#behavior.readMs(), done.reject, () => {
      const found = answer();
      if (number < this.#lastCompleted) this.#behavior.readOvertaken();
      this.#lastCompleted = Math.max(this.#lastCompleted, number);
      process.run(() => done.resolve(found));
    });
    return done.promise;
  }

  #finishSync(process: SimProcess, resolve: () => void): void {
    const error = this.#behavior.syncError();
    if (error !== undefined) for (const block of this.#unsynced) block.isForgotten = true;
    this.#fail(error);
    this.sync();
    this.#behavior.reached('afterSync');
    process.run(resolve);
  }

  /**
   * Runs `work` after `ms`, unless the process has ended. The disk keeps working while the process is paused. If `work`
   * throws an EngineError, the operation is rejected with it.
   */
  #later(process: SimProcess, ms: number, reject: (error: Error) => void, work: () => void): void {
    this.#time.after(ms, () => {
      if (process.isEnded) return;
      try {
        work();
      } catch (error) {
        if (!(error instanceof EngineError)) throw error;
        process.run(() => reject(error));
      }
    });
  }

  #fail(error: EngineError | undefined): void {
    if (error === undefined) return;
    this.#hasFailed = true;
    throw error;
  }

  #takeEffect(ops: readonly EngineOp[]): void {
    const keys = ops.map(({ key }) => byteStringFrom(key));
    this.#unsynced.push({ ops, keys, before: keys.map((key) => this.#table.get(key)), isForgotten: false });
    this.#put(ops, keys);
    this.afterWrite?.(ops);
  }

  /** Makes all unsynced blocks durable, except those whose earlier sync failed. */
  protected sync(): void {
    const durable = this.#unsynced.filter(({ isForgotten }) => !isForgotten);
    this.#unsynced = this.#unsynced.filter(({ isForgotten }) => isForgotten);
    this.afterSync?.(durable);
  }

  #put(ops: readonly EngineOp[], keys?: readonly ByteString[]): void {
    for (const [place, op] of ops.entries()) {
      const key = keys?.[place] ?? byteStringFrom(op.key);
      this.set(key, op.type === 'put' ? op.value : undefined);
    }
  }

  #undo({ keys, before }: Block): void {
    for (let place = keys.length - 1; place >= 0; place -= 1) {
      const key = keys[place];
      if (key !== undefined) this.set(key, before[place]);
    }
  }

  protected set(key: ByteString, value: Buffer | undefined): void {
    const old = this.#table.get(key);
    if (old !== undefined) this.#bytes -= key.length + old.length;
    if (value === undefined) {
      this.#table.delete(key);
      return;
    }
    this.#table.set(key, value);
    this.#bytes += key.length + value.length;
  }
}

function keptBlocks(blocks: readonly Block[], random: Random, kind: CutKind): readonly Block[] {
  switch (kind) {
    case 'none':
      return [];
    case 'all':
      return blocks;
    case 'first':
      return blocks.slice(0, random.below(blocks.length + 1));
    case 'last':
      return blocks.slice(random.below(blocks.length + 1));
    case 'some':
      return blocks.filter(() => chance(random, 0.5));
  }
}

export function drawCut(random: Random): CutKind {
  return pick(random, CUT_KINDS);
}
