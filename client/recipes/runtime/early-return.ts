/** Warns of a callback that returns after it has seen a stop, because its work counts as done and may be unfinished. */
import { type Logger, warnOnce } from '../../lib/logger.js';

/** Observes the reads of `stopSignal.aborted`. Returns a function to call if the callback returns as the owner. */
export function detectEarlyReturn(logger: Logger, subject: string, stopSignal: AbortSignal): () => void {
  let hasSeenStop = false;
  const get = (): boolean => (hasSeenStop = Reflect.get(AbortSignal.prototype, 'aborted', stopSignal));
  Object.defineProperty(stopSignal, 'aborted', { get, configurable: true });
  return () => {
    if (!hasSeenStop) return;
    const message =
      `${subject} has returned after it saw its stopSignal, and is recorded as done. ` +
      'To leave work unfinished, call stopSignal.throwIfAborted()';
    warnOnce(logger, message, message);
  };
}
