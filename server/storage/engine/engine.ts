/**
 * The Engine interface: an ordered key-value store with atomic batches. RocksDB, classic-level and the in-memory engine
 * of tests and the simulator implement it, and one contract suite runs against all of them.
 */
import { CodedError } from '../coded-error.ts';

export type EngineOp =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

/** Limits on a single call. A call that exceeds one is rejected with INVALID_ARGUMENT and changes nothing. */
export const engineLimits = {
  keyBytesMax: 64 * 1024,
  valueBytesMax: 64 * 1024 * 1024,
  /** The total size of a batch's keys and values. It is far above the size of a Raft Ready or snapshot chunk. */
  batchBytesMax: 256 * 1024 * 1024,
  batchOpsMax: 1_000_000,
  /** Maximum batches queued behind the write in flight. Callers await their writes, so only a bug reaches this. */
  waitingBatchesMax: 4096,
  getKeysMax: 10_000,
  iterateEntriesMax: 10_000,
  /** An iterator ends a page of results once it reaches this size, which bounds memory use with large values. */
  iterateBytesTarget: 256 * 1024,
} as const;

/** A half-open range, gte <= key < lt in byte order. Neither bound may be empty. */
export interface KeyRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
}

export type EngineName = 'rocksdb' | 'classic-level' | 'memory';

/** Throttles long-running work, which awaits it about once per MiB. If it rejects, the work is aborted. */
export type Pause = () => Promise<void>;

export interface Engine {
  readonly name: EngineName;
  /** The directory of the database files, or undefined for an in-memory engine. */
  readonly location: string | undefined;
  /**
   * Opens and locks the database. Rejects with EngineError LOCKED if it is open elsewhere. An Engine object can be
   * opened only once, and cannot be reopened after `close`.
   */
  open(): Promise<void>;
  /** Rejects with LOCKED if the database is open elsewhere, without opening it. An engine without files lacks this method. */
  refuseLocked?(): Promise<void>;
  /** Waits for the calls in flight, then closes the database. Later calls reject with CLOSED. */
  close(): Promise<void>;
  /**
   * Writes one atomic batch. Batches take effect in call order. With `sync`, it resolves when this batch and all
   * earlier ones are durable. Without, it resolves when reads see the batch. After a power failure the engine holds a
   * prefix of the batches, never a later batch without an earlier one.
   *
   * After a failed write all later writes reject too, because a failed fsync cannot be retried. The exception is
   * INVALID_ARGUMENT, which changes nothing. The engine takes ownership of the buffers, so do not modify them.
   */
  write(ops: readonly EngineOp[], options: { readonly sync: boolean }): Promise<void>;
  get(key: Buffer): Promise<Buffer | undefined>;
  /** Returns the values in the order of `keys`, with undefined for a missing key. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  /**
   * Iterates over a snapshot taken at this call, so later writes are not visible. A write that is still in flight is
   * visible either completely or not at all. Throws EngineError synchronously.
   */
  iterate(range: KeyRange): EngineIterator;
  /** Compacts the range to reclaim disk space after large deletes. Never needed for correctness. */
  compactRange(range: KeyRange): Promise<void>;
  /** Returns the disk usage of the engine in bytes, including its WAL. */
  allocatedBytes(): Promise<number>;
  /** Scrubs the open database: verifies the checksums of its table files, and rejects with CORRUPTION on a mismatch. */
  checkFiles(pause: Pause): Promise<void>;
  /**
   * Describes a file that the next `open` needs, and that is missing, short or inaccessible. Rejects with CORRUPTION if the
   * files are no longer this engine's. An engine without files lacks this method and the following ones.
   */
  findDamage?(): Promise<Damage | undefined>;
  /** Rewrites a missing or empty file whose content is certain, and returns its path. */
  repairFiles?(): Promise<string | undefined>;
  /** Flushes the writes of a damaged WAL to a table, if that is safe. A write that finds such damage does so itself. */
  repairWal?(): Promise<void>;
  /** Whether the lock file was deleted or replaced, so that another process could open the database. */
  hasLostLock?(): boolean;
}

/** A file that the next `open` needs, and that is missing, short or inaccessible. */
export interface Damage {
  readonly description: string;
  /** False if only write access is lost, or only a WAL is damaged, which an open engine never reads. */
  readonly affectsReads: boolean;
}

export type Pair = readonly [key: Buffer, value: Buffer];

export interface EngineIterator {
  /**
   * Returns up to `maxEntries` pairs in key order, or none at the end. Stops early at about `iterateBytesTarget`. Calls
   * must not overlap.
   */
  next(maxEntries: number): Promise<readonly Pair[]>;
  /** Releases the snapshot. Idempotent, and required on every code path. */
  close(): Promise<void>;
}

export type EngineErrorCode =
  'LOCKED' | 'CLOSED' | 'NO_SPACE' | 'CORRUPTION' | 'IO' | 'INVALID_ARGUMENT' | 'UNSUPPORTED';

export class EngineError extends CodedError<EngineErrorCode> {
  override readonly name = 'EngineError';
}
