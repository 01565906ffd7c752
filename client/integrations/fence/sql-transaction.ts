/** The driver-independent transaction interface that `fenced` uses. */
import { invalid } from '../../core/numbers.ts';
import { checkOptions } from '../../core/option-names.ts';
import type { QuorateError } from '../../core/quorate-error.ts';
import { outcomeUnknown } from './claim.ts';

const ISOLATION_LEVELS = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'] as const;

export type IsolationLevel = 'read uncommitted' | 'read committed' | 'repeatable read' | 'serializable';

/** The options of `fenced` and `postgresSink`. */
export interface FencedTransactionOptions {
  /** The isolation level of this transaction only. Default: the level of the pooled connection. */
  readonly isolationLevel?: IsolationLevel | undefined;
  /**
   * If the claim is blocked for a second, terminates the sessions whose open transactions have claimed this fence with a
   * lower token. With `false`, a transaction neither evicts nor can be evicted. Default: on for PostgreSQL, if the
   * connection can use advisory locks. With `true`, the call fails on MySQL and without advisory locks.
   */
  readonly evictStale?: boolean | undefined;
}

/** Validates the options. The isolation level is then a fixed SQL keyword, so a statement can safely include it. */
export function checkTransactionOptions(method: string, options: FencedTransactionOptions): void {
  checkOptions(method, options, { isolationLevel: true, evictStale: true });
  const level = options.isolationLevel;
  if (level === undefined || ISOLATION_LEVELS.includes(level)) return;
  throw invalid(`isolationLevel must be one of '${ISOLATION_LEVELS.join("', '")}'`, level);
}

/** Call `begin`, `claim`, the user's callback, `assertOpen` and `commit` in this order, or `rollback` at any point. */
export interface SqlTransaction {
  /** The advice in the warning about a blocked claim. */
  readonly remedy: string;
  /** Whether `discard` certainly closes the connection, and the pool then replaces it. */
  readonly canClose: boolean;
  begin(): Promise<void>;
  /**
   * Stores the token, or returns false if the stored one is higher. On success, the fence's row stays locked until the
   * transaction ends, and later reads see everything that earlier holders committed.
   */
  claim(name: string, token: number): Promise<boolean>;
  /** Returns the stored token, after `claim` has returned false. */
  readMark(name: string): Promise<unknown>;
  /**
   * Cancels the running statement. Resolves with false if the driver cannot. After a rejection, the request may still hit a
   * later statement, so the connection must be discarded.
   */
  cancel?(): Promise<boolean>;
  /** Handles an error of `claim`. Returns true if it has rolled back, and the caller should begin again. */
  unblock?(error: unknown, name: string, token: number): Promise<boolean>;
  /**
   * Undoes the claim and all writes, so that the next holder can claim. Later statements on the connection commit nothing,
   * even if they bypass `tx`.
   */
  unclaim(): Promise<void>;
  /** Returns whether the loss of the grant may have caused `error`: through `unclaim`, `discard` or an eviction. */
  mayFollowLoss?(error: unknown): boolean;
  /** Throws if the transaction has ended, and so lost the fence's row lock. A driver may leave this to `commit`. */
  assertOpen(): Promise<void>;
  commit(): Promise<void>;
  rollback(): Promise<void>;
  /** Returns the connection to the pool. */
  release(): void | Promise<void>;
  /** Gives up a connection whose transaction may be open, after the error `cause`. */
  discard(cause?: unknown): void;
}

/** Returns the error for a transaction that ended inside the user's callback and so lost the fence's row lock. */
export function endedEarly(cause: unknown): QuorateError {
  const detail = 'the fenced transaction ended early, through a COMMIT in its callback, DDL in MySQL, or a deadlock';
  return outcomeUnknown(detail, { cause });
}
