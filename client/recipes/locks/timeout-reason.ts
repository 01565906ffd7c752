import type { ClientState } from '../../calls/caller.ts';
import { isQuorateError, propertyOf, QuorateError } from '../../core/quorate-error.ts';

/** Returns the error of a call that timed out in the queue of a lock. Without a connection, the lock may be free. */
export function queueTimeout(state: ClientState, names: readonly Buffer[] = []): QuorateError {
  const isHeld = state === 'connected';
  const [first, second] = names;
  const lock = first === undefined ? '' : ` (lock ${JSON.stringify(String(first))}${second ? ' and others' : ''})`;
  return new QuorateError('DEADLINE_EXCEEDED', {
    outcome: 'notApplied',
    detail: isHeld
      ? `timed out waiting behind a holder, an earlier waiter or a lock-delay${lock}`
      : `timed out waiting for the lock while the client was ${state}`,
    timeoutReason: isHeld ? 'held' : 'unreachable',
  });
}

/** Rethrows an error of acquiring a lock. A timeout outside the lock's queue means that the cluster did not respond. */
export function throwWithTimeoutReason(error: unknown): never {
  if (!isQuorateError(error, 'DEADLINE_EXCEEDED') || error.timeoutReason !== undefined) throw error;
  const { code, outcome, retryable, attempts, member, cause } = error;
  const detail = error.detail || 'the time ran out before a response arrived';
  throw new QuorateError(code, { detail, outcome, retryable, attempts, member, cause, timeoutReason: 'unreachable' });
}

/** Whether a call has reached its `timeout`, or the deadline of an `AbortSignal.timeout`. */
export function isTimeout(error: unknown): boolean {
  if (isQuorateError(error, 'CANCELED')) return propertyOf(error.cause, 'name') === 'TimeoutError';
  return isQuorateError(error, 'DEADLINE_EXCEEDED');
}
