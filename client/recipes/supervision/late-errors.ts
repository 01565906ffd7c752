/** Reports the error of a callback whose lock, term, job or partition has ended, so that no caller receives the error. */
import { isLockLost, withCauses } from '../../core/lock-loss.ts';
import { isQuorateError, messageOf, propertyOf } from '../../core/quorate-error.ts';
import { reportCaught } from '../../lib/callback-observer.ts';
import type { Logger } from '../../lib/logger.ts';

/** A lost lock, a closed client and an aborted signal are the usual ways to stop, and get the level `debug`. */
export function logLateError(logger: Logger, source: string, error: unknown): void {
  const isAborted = isQuorateError(error, 'CANCELED') || propertyOf(error, 'name') === 'AbortError';
  const isStop = isAborted || isLockLost(error) || withCauses(error).some((one) => isQuorateError(one, 'CLOSED'));
  logger[isStop ? 'debug' : 'warn'](`${source} failed: ${messageOf(error)}`, error);
}

/** Like `logLateError`, for a callback that `runObserved` has not called. */
export function reportLateError(logger: Logger, source: string, error: unknown): void {
  reportCaught(logger, source, error);
  logLateError(logger, source, error);
}
