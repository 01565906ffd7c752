import { withCauses } from './lock-loss.ts';
import { invalid } from './numbers.ts';
import { messageOf } from './quorate-error.ts';
import { shareAcrossCopies } from './shared-class.ts';

/** The longest finite wait, a year. A larger number is probably a point in time. */
const RETRY_AFTER_MS_MAX = 365 * 86_400_000;

/**
 * Thrown by a callback to set the earliest time of its next attempt, like the HTTP header `Retry-After`. It also works as
 * the `cause` of another error. Its message is that of its own `cause`.
 *
 * @example
 * ```ts
 * if (response.status === 429) throw new RetryAfterError(60_000, { cause: new Error('rate limited') });
 * if (response.status === 401) throw new RetryAfterError(Infinity, { cause: new Error('wrong password') });
 * ```
 */
export class RetryAfterError extends Error {
  override readonly name: string = 'RetryAfterError';
  /** The wait in whole milliseconds. `Infinity` means that a retry does not help. */
  readonly ms: number;

  /**
   * A negative `ms`, as computed from a date that has passed, counts as 0.
   *
   * @throws INVALID_ARGUMENT unless `ms` is `Infinity` or a number of milliseconds up to a year.
   */
  constructor(ms: number, options?: { readonly cause?: unknown }) {
    const cause = options?.cause;
    if (typeof ms !== 'number' || !(ms <= RETRY_AFTER_MS_MAX || ms === Infinity)) {
      const rule = `the ms of a RetryAfterError must be Infinity or a number up to ${RETRY_AFTER_MS_MAX}`;
      throw invalid(rule, ms, { cause });
    }
    const waitMs = Math.max(0, Math.ceil(ms));
    const fallback = ms === Infinity ? 'a retry does not help' : `retry after ${waitMs} ms`;
    super(cause === undefined ? fallback : messageOf(cause), options);
    this.ms = waitMs;
  }

  static {
    shareAcrossCopies(this, Symbol.for('@quorate/client/RetryAfterError'));
  }
}

/** Returns the wait of the outermost `RetryAfterError` among `error` and its causes. */
export function retryAfterMsOf(error: unknown): number | undefined {
  return withCauses(error).find((one) => one instanceof RetryAfterError)?.ms;
}
