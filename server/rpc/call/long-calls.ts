/**
 * Tracks the calls that can run indefinitely: streams, and calls that wait for a lock or an election. Shutdown does not
 * wait for these calls. It fails them with STOPPED at once, so that their clients fail over.
 */
import { QuorateError } from '../../lib/quorate-error.ts';

const noop = (): void => undefined;

export class LongCalls {
  readonly #ends = new Set<(error: QuorateError) => void>();
  #isStopped = false;

  /** Calls `end` with STOPPED at shutdown, or at once if shutdown has begun. Returns a function that unsubscribes. */
  subscribe(end: (error: QuorateError) => void): () => void {
    if (this.#isStopped) {
      end(new QuorateError('STOPPED'));
      return noop;
    }
    this.#ends.add(end);
    return () => void this.#ends.delete(end);
  }

  stop(): void {
    this.#isStopped = true;
    const ends = [...this.#ends];
    this.#ends.clear();
    for (const end of ends) end(new QuorateError('STOPPED'));
  }
}
