import { QuorateError } from '../core/quorate-error.js';
import { onAbort } from '../lib/on-abort.js';

/** Settles like `work`, unless `signal` is aborted first: then it calls `abandon` and rejects with CANCELED. */
export function orAborted<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
  abandon?: () => Promise<void>,
): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    // Attach the handlers first, to avoid an unhandled rejection if `onAbort` throws for an invalid signal.
    const settled = work.then(resolve, reject);
    const forget = onAbort(signal, () => {
      void abandon?.();
      reject(canceled(signal));
    });
    void settled.finally(forget);
  });
}

export function canceled(signal: AbortSignal): QuorateError {
  return new QuorateError('CANCELED', { outcome: 'notApplied', cause: signal.reason });
}
