/** Recognizes the errors that report a lost lock. */
import type { ErrorCode } from './error-code.ts';
import { isQuorateError, propertyOf, QuorateError } from './quorate-error.ts';
import { isStaleClaim } from './sql-state.ts';

const LOSS_CODES: ReadonlySet<ErrorCode> = new Set([
  'GRANT_LOST',
  'LEASE_LOST',
  'LEASE_NOT_FOUND',
  'FENCED',
  'TERM_OVERRUN',
]);
/** A global symbol, so that `isLockLost` works across copies of this package. */
const EVICTED = Symbol.for('@quorate/client/evicted');
/** Marks a cause that shows that its error is no loss. Other copies of this package use the same name. */
const NO_LOSS = Symbol.for('@quorate/client/key-lease');
/** The most causes that are followed, because they can form a cycle. */
const CAUSES_MAX = 8;

/**
 * Returns whether `error` shows that the caller has lost its lock, leadership or lease, so that another process may be
 * doing its work. That is GRANT_LOST, LEASE_LOST, LEASE_NOT_FOUND, FENCED, TERM_OVERRUN, the AbortError of a stolen lock,
 * a stale `quorate_claim`, and any error with one of those as its `cause`, such as that of a call that `lock.signal` has
 * aborted. Any other AbortError is no loss, and neither is LEASE_NOT_FOUND for the lease that the client grants for a key's
 * `ttl`, or the reason with which `signal` stops a term or partition that is still held.
 *
 * @example
 * await client.locks.request('export', runExport).catch((error) => {
 *   if (!isLockLost(error)) throw error;
 * });
 */
export function isLockLost(error: unknown): boolean {
  for (const next of withCauses(error)) {
    if (NO_LOSS in Object(propertyOf(next, 'cause'))) return false;
    if (isQuorateError(next)) {
      if (LOSS_CODES.has(next.code)) return true;
    } else if (EVICTED in Object(next) || isStaleClaim(next)) return true;
  }
  return false;
}

/** Returns `error`, followed by its chain of causes. */
export function withCauses(error: unknown, causesMax: number = CAUSES_MAX): readonly unknown[] {
  const cause = propertyOf(error, 'cause');
  return cause === undefined || causesMax === 0 ? [error] : [error, ...withCauses(cause, causesMax - 1)];
}

/** Returns the reason for the `signal` of a term or partition that must end, but is held until its callback returns. */
export function stillHeld(detail: string): QuorateError {
  const cause = Object.defineProperty(new QuorateError('CLOSED', { detail, outcome: 'unknown' }), NO_LOSS, {});
  return new QuorateError('GRANT_LOST', { detail, outcome: 'unknown', cause });
}

/** Marks an error about the lease of expiring keys. `isLockLost` returns false for the errors that wrap it. */
export function markAsKeyLease(cause: Error): void {
  Object.defineProperty(cause, NO_LOSS, {});
}

/** Returns the error that the Web Locks API prescribes for a stolen lock. */
export function evictionError(name: string, cause: unknown): DOMException {
  const message = `the lock ${JSON.stringify(name)} was stolen, or otherwise removed in the cluster`;
  return Object.defineProperty(Object.assign(new DOMException(message, 'AbortError'), { cause }), EVICTED, {});
}
