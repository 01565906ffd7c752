/** Reports the error of a callback whose lock, term, job or partition has ended, so that no caller receives the error. */
import { isQuorateError, messageOf, propertyOf } from '../../core/quorate-error.js';
import { reportCaught } from '../../lib/callback-observer.js';
import type { Logger } from '../../lib/logger.js';

/** An error of the SDK or of an aborted signal is the usual way to stop, and gets the level `debug`. */
export function logLateError(logger: Logger, source: string, error: unknown): void {
  const isStop = isQuorateError(error) || propertyOf(error, 'name') === 'AbortError';
  logger[isStop ? 'debug' : 'warn'](`${source} failed: ${messageOf(error)}`, error);
}

/** Like `logLateError`, for a callback that `runObserved` has not called. */
export function reportLateError(logger: Logger, source: string, error: unknown): void {
  reportCaught(logger, source, error);
  logLateError(logger, source, error);
}
