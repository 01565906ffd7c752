import type { QuorateError } from '../../lib/quorate-error.js';

/** A read request that waits until this member's state is fresh enough to serve it. */
export interface ReadWaiter {
  /** The time, in monotonic milliseconds, at which the read fails with TIMEOUT. */
  readonly deadline: number;
  /** Called when the read may be served. */
  ready(): void;
  failed(error: QuorateError): void;
}
