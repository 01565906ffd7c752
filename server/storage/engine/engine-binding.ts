/**
 * The raw operations that a database library must provide. Its only caller is GuardedEngine, which validates all
 * arguments, calls only while the binding is open, and keeps at most one write in flight. Every rejection is an
 * EngineError.
 */
import type { Engine, EngineIterator, EngineOp, KeyRange } from './engine.ts';

export interface EngineBinding
  extends Pick<
    Engine,
    | 'name'
    | 'open'
    | 'refuseLocked'
    | 'compactRange'
    | 'allocatedBytes'
    | 'checkFiles'
    | 'findDamage'
    | 'repairFiles'
    | 'hasLostLock'
  > {
  /** The directory of the database files, if there is one. */
  readonly location?: string;
  /** Called once, after all calls have settled and all iterators are closed. */
  close(): Promise<void>;
  /**
   * Applies all batches in order, as one atomic write. With `sync`, resolves only when they are durable. The first
   * `repeated` batches were already written without fsync (see write-queue.ts).
   */
  write(batches: readonly (readonly EngineOp[])[], sync: boolean, repeated: number): Promise<void>;
  /** Returns whether the WAL is damaged, and the next write will repair it. */
  prepareWalRepair?(): Promise<boolean>;
  /** Returns the values in the order of `keys`. Sees every write that has resolved. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  /** Returns an iterator over a snapshot of the database that is taken synchronously. */
  iterate(range: KeyRange): EngineIterator;
}
