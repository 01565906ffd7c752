/** The driver-independent transaction interface that `fenced` uses. */
import type { QuorateError } from '../../core/quorate-error.js';
import { outcomeUnknown } from './claim.js';

/** Call `begin`, `claim`, the user's callback, `assertOpen` and `commit` in this order, or `rollback` at any point. */
export interface SqlTransaction {
  begin(): Promise<void>;
  /**
   * Stores the token, or returns false if the stored one is higher. On success, the fence's row stays locked until the
   * transaction ends, and later reads see everything that earlier holders committed.
   */
  claim(name: string, token: number): Promise<boolean>;
  /** Throws if the transaction has ended, and so lost the fence's row lock. A driver may leave this to `commit`. */
  assertOpen(): Promise<void>;
  commit(): Promise<void>;
  rollback(): Promise<void>;
  /** Returns the connection to the pool. */
  release(): void | Promise<void>;
  /** Destroys the connection, for when its state is unknown. */
  discard(): void;
}

/** Returns the error for a transaction that ended inside the user's callback and so lost the fence's row lock. */
export function endedEarly(cause: unknown): QuorateError {
  const detail = 'the fenced transaction ended early, through a COMMIT in its callback, DDL in MySQL, or a deadlock';
  return outcomeUnknown(detail, { cause });
}
