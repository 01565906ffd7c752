/**
 * The Engine interface: an ordered key-value store with atomic batches, which holds the replicated state. RocksDB and the
 * in-memory engines of tests and the simulator implement it, and one contract suite runs against them.
 */
import type { MessagePort } from 'node:worker_threads';
import { CodedError } from '../coded-error.ts';
import { isDiskFull } from '../files.ts';

export type EngineOp =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

/** Limits on a single call. A call that exceeds one is rejected with INVALID_ARGUMENT and changes nothing. */
export const engineLimits = {
  /** RocksDB's binding has this much room for a key, or for both bounds of a range together. */
  keyBytesMax: 4096,
  valueBytesMax: 64 * 1024 * 1024,
  /** The total size of a batch's keys and values. It is far above the size of a Raft Ready or snapshot chunk. */
  batchBytesMax: 256 * 1024 * 1024,
  batchOpsMax: 1_000_000,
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

/** Throttles long-running work, which awaits it about once per MiB. If it rejects, the work is aborted. */
export type Pause = () => Promise<void>;

export interface Engine {
  readonly name: 'rocksdb' | 'memory';
  /** Undefined for an engine without files. */
  readonly files: EngineFiles | undefined;
  /**
   * Locks and opens the database. Rejects with EngineError LOCKED if it is open elsewhere. An Engine object can be opened
   * only once. With `isReadOnly`, the engine accepts no write and changes no data until `enableWrites`.
   */
  open(options?: { readonly isReadOnly: boolean }): Promise<void>;
  /** Call it while no read is in flight and no iterator is open. */
  enableWrites(): Promise<void>;
  /** Waits for the calls in flight, then closes the database. Writes after the last `flush` may be lost. Never rejects. */
  close(): Promise<void>;
  /**
   * Writes one atomic batch, and resolves when reads see it. Batches take effect in call order. After a crash the engine
   * holds a prefix of the batches, which includes all before the last `flush`.
   *
   * The engine may write in the background, and then reports a failure to a later call. After a failed write or flush,
   * all later ones reject too. The exception is INVALID_ARGUMENT, which changes nothing. Do not modify the buffers.
   */
  write(ops: readonly EngineOp[]): Promise<void>;
  /** Resolves when all earlier writes are durable. Later writes do not wait for it. */
  flush(): Promise<void>;
  get(key: Buffer): Promise<Buffer | undefined>;
  /** Returns the values in the order of `keys`, with undefined for a missing key. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  /**
   * Iterates over a snapshot taken at this call, so later writes are not visible. A write that is still in flight is
   * visible either completely or not at all. Throws EngineError synchronously.
   */
  iterate(range: KeyRange): EngineIterator;
  /**
   * Opens `count` iterators over one snapshot for another thread, which reads them with `sharedIterators`. Closing the port
   * closes them. Returns undefined if only this thread can read the engine.
   */
  share(range: KeyRange, count: number): MessagePort | undefined;
  /** Compacts the range to reclaim disk space after large deletes. Never needed for correctness. */
  compactRange(range: KeyRange): Promise<void>;
  /** Returns the disk usage of the engine in bytes. */
  allocatedBytes(): Promise<number>;
  /** Scrubs the open database: verifies the checksums of its files, and rejects with CORRUPTION on a mismatch. */
  checkFiles(pause: Pause): Promise<void>;
}

/** Detects what other programs do to the files of an open engine. */
export interface EngineFiles {
  /** Whether the lock file was deleted or replaced, so that another process could open the database. */
  readonly hasLostLock: boolean;
  /** Throws CORRUPTION if the database's folder was deleted, moved, replaced, or opened by another process. It is cheap. */
  assertInPlace(): void;
  /** Describes a file that the next `open` needs, and that is missing, short or inaccessible. Rejects like `assertInPlace`. */
  findDamage(): Promise<Damage | undefined>;
  /** Rewrites the damaged files whose content is known, and returns their paths. */
  repair(): Promise<readonly string[]>;
  /** Returns whether the disk has room for a flush. A flush that fails ends the member. */
  hasRoom(): Promise<boolean>;
}

/** A file that the next start needs, and that is missing, short or inaccessible. */
export interface Damage {
  readonly description: string;
  /** False if the open engine can still read all of the state. */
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

/** An error of the engine or of the log's files. */
export class EngineError extends CodedError<EngineErrorCode> {
  override readonly name = 'EngineError';
}

export function asEngineError(error: unknown): EngineError {
  if (error instanceof EngineError) return error;
  const code = isDiskFull(error) ? 'NO_SPACE' : 'IO';
  return new EngineError(code, `a file operation failed: ${String(error)}`, { cause: error });
}
