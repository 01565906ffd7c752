import type { PlainOptions } from '../core/plain-options.ts';

/** Options that every request accepts. */
export interface CallOptions extends PlainOptions {
  /** Cancels the call when it is aborted. The call then rejects with `CANCELED`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Timeout in milliseconds, including retries, or Infinity for none. When it expires, the call rejects with
   * `DEADLINE_EXCEEDED`. Default: the `timeout` option of `connect` (5,000).
   */
  readonly timeout?: number | undefined;
}
