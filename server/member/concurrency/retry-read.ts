/** Reads for lock and election waiters, which keep waiting while the cluster has no leader. */
import { orAborted } from '../../lib/aborted.js';
import { QuorateError } from '../../lib/quorate-error.js';

/** Retries `read` after each TIMEOUT, until `signal` is aborted. */
export async function retryRead<T>(read: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  for (;;) {
    try {
      return await orAborted(read(), signal);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'TIMEOUT') throw error;
    }
  }
}
