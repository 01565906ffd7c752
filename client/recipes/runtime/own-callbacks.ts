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

  /**
   * Whether new work must wait. A callback that a timeout or an operator has ended probably hangs, and does not count.
   * Neither does one that has outlasted both the return of its work, which can take a TTL, and the time limit.
   */
  hasEarlier(work: string): boolean {
    const { lease, wait } = this.#byWork.get(work) ?? {};
    if (lease?.wasLostInOutage !== true) return false;
    return wait !== undefined || lease.givenUpForMs < lease.ttlMs + EARLIER_CALLBACK_MS_MAX;
  }

  /** Waits until the earlier callback ends, `signal` aborts, or the first wait's time limit has passed. Returns the duration. */
  async waitForEarlier(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    work: string,
    signal: AbortSignal | undefined,
  ): Promise<number> {
    const callback = this.#byWork.get(work);
    if (callback?.lease.wasLostInOutage !== true) return 0;
    const startedAt = clock.now();
    const { ended, until } = (callback.wait ??= {
      ended: createDeferred(),
      until: clock.now() + EARLIER_CALLBACK_MS_MAX,
    });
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
