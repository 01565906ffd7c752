import { callbackObservers } from './callback-observer.ts';
import type { Logger } from './logger.ts';

/** Clients that share a logger share its guard, because `warnOnce` counts per logger. */
const guards = new WeakMap<Logger, Logger>();

/**
 * Returns a logger that never throws or rejects. If `logger` fails, as `JSON.stringify` does for an error with a circular
 * reference, it receives the message again without the other arguments.
 */
export function guardedLogger(logger: Logger): Logger {
  const guard = (level: keyof Logger): Logger[keyof Logger] =>
    function log(message, ...more): void {
      const retry = (): void => (more.length > 0 ? log(message) : undefined);
      try {
        const result: unknown = logger[level](message, ...more);
        if (result !== undefined) Promise.resolve(result).catch(retry);
      } catch {
        retry();
      }
    };
  const guarded = guards.getOrInsertComputed(logger, () => ({
    debug: guard('debug'),
    info: guard('info'),
    warn: guard('warn'),
    error: guard('error'),
  }));
  const observer = callbackObservers.get(logger);
  if (observer !== undefined) callbackObservers.set(guarded, observer);
  return guarded;
}
