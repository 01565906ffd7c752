/** Keeps a process from running work beside its own earlier callback, which an outage has left without its lease. */
import { createDeferred, type Deferred } from '#common/deferred.js';
import type { Lease } from '../../api/lease.js';
import { waitAtMost } from '../../calls/waiting.js';
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';

/** How long work waits for an earlier callback, which may never return. */
const EARLIER_CALLBACK_MS_MAX = 30_000;

interface Callback {
  readonly lease: Lease;
  /** Set by the first wait. */
  wait?: { readonly ended: Deferred<void>; readonly until: number };
}

/** The latest running callback for each piece of work. `work` is a unique description, such as `the schedule "sync"`. */
export class OwnCallbacks {
  readonly #byWork = new Map<string, Callback>();

  /** Records that a callback runs under `lease`. Returns a function to call when the callback has ended. */
  begin(work: string, lease: Lease): () => void {
    const callback: Callback = { lease };
    this.#byWork.set(work, callback);
    return () => this.#forget(work, callback);
  }

  /** Like `begin`, until `callback` settles. */
  async run<Result>(work: string, lease: Lease, callback: () => Result): Promise<Awaited<Result>> {
    const end = this.begin(work, lease);
    try {
      return await callback();
    } finally {
      end();
    }
  }

  /** Whether new work must wait for an earlier callback of `work` that is still running. */
  hasEarlier(work: string): boolean {
    const callback = this.#byWork.get(work);
    if (callback === undefined) return false;
    const { lease, wait } = callback;
    // A callback that a timeout or an operator has ended probably hangs.
    if (!lease.wasLostInOutage) return false;
    if (wait !== undefined) return true;
    // The work can take a TTL to return to this process. A callback that also outlasts the time limit probably hangs.
    return !lease.hasBeenGivenUpFor(lease.ttlMs + EARLIER_CALLBACK_MS_MAX);
  }

  /** Waits until the earlier callback ends, `signal` aborts, or the first wait's time limit has passed. Returns the duration. */
  async waitForEarlier(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    work: string,
    signal: AbortSignal | undefined,
  ): Promise<number> {
    const callback = this.#byWork.get(work);
    if (callback === undefined || !callback.lease.wasLostInOutage) return 0;
    const startedAt = clock.now();
    callback.wait ??= {
      ended: createDeferred(),
      until: clock.now() + EARLIER_CALLBACK_MS_MAX,
    };
    const { ended, until } = callback.wait;
    await waitAtMost(clock, until - clock.now(), ended.promise, signal);
    const waitedMs = Math.min(clock.now() - startedAt, EARLIER_CALLBACK_MS_MAX);
    if (signal?.aborted === true || this.#byWork.get(work) !== callback) return waitedMs;
    logger.warn(
      `${work} no longer waits for its earlier callback, which still runs after ${EARLIER_CALLBACK_MS_MAX} ms`,
    );
    this.#forget(work, callback);
    return waitedMs;
  }

  #forget(work: string, callback: Callback): void {
    if (this.#byWork.get(work) === callback) this.#byWork.delete(work);
    callback.wait?.ended.resolve();
  }
}
