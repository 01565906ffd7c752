/** The public side of the option `progressTimeout`. `recipes/supervision/supervise.ts` enforces the limit. */
import { hasMethod, wrongType } from '../core/argument-types.ts';
import { propertyOf } from '../core/quorate-error.ts';

/** The option of every call that runs a callback under a lock. */
export interface ProgressOptions {
  /**
   * How many milliseconds the callback may run without a call of {@link reportProgress}. Then its signals abort, the
   * work counts as failed, and another process can take over. The client cannot interrupt the callback, so its effects
   * must be fenced or idempotent. Default: no limit.
   */
  readonly progressTimeout?: number | undefined;
}

/** A global symbol, because `reportProgress` can come from another copy of this package. */
const ON_PROGRESS = Symbol.for('@quorate/client/on-progress');

/**
 * Restarts the `progressTimeout` of the callback that received `handle`: a lock, term, job, partition, cron run, or the
 * batch or claim of a feed. It sends no request, and does nothing after a stall. Without the option, it only keeps a long
 * job from being reported as hung.
 *
 * @throws INVALID_ARGUMENT if `handle` is none of these.
 * @example
 * ```ts
 * await client.election('indexer').lead(async (term) => {
 *   while (!term.stopSignal.aborted) {
 *     await indexNextBatch(term.token);
 *     reportProgress(term);
 *   }
 * }, { restart: true, progressTimeout: 60_000 });
 * ```
 */
export function reportProgress(handle: { assertHeld(): void } | { readonly grant: { assertHeld(): void } }): void {
  const owner = hasMethod(handle, 'assertHeld') ? handle : propertyOf(handle, 'grant');
  if (!hasMethod(owner, 'assertHeld'))
    throw wrongType('reportProgress takes a lock, term, job, partition, cron run or batch', handle);
  const listener: unknown = Reflect.get(owner as object, ON_PROGRESS);
  if (typeof listener === 'function') listener();
}

/** Makes `reportProgress(handle)` call `listener` instead of any earlier listener. */
export function onProgress(handle: object, listener: () => void): void {
  Object.defineProperty(handle, ON_PROGRESS, { value: listener, configurable: true });
}
