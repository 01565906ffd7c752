/** Work that somebody waits for, who may stop waiting. */
import { QuorateError } from '../core/quorate-error.js';
import { onAbort } from '../lib/on-abort.js';

/** `work`, unless the signal is aborted first: then it rejects with CANCELED, and `abandon` ends what goes on. */
export function orAborted<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
  abandon?: () => Promise<void>,
): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    // Heard in any case, also where the signal turns out to be none.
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
