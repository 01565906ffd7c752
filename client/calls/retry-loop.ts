/** The client's loop for retrying an asynchronous operation. */
import { backoffMs } from '../core/backoff.ts';
import { deadlineAfter } from '../core/numbers.ts';
import { isQuorateError, QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import type { CallOptions } from './call-options.ts';
import { pause } from './waiting.ts';

/** `timeout` (default: none) and `signal` end the retries. Each attempt must honour them itself. */
export interface RetryPolicy extends CallOptions {
  /** Selects the errors to retry. */
  readonly retryIf: (error: QuorateError) => boolean;
  /** Called after each such error. Returns the delay before the next attempt. Default: exponential backoff. */
  readonly onRetry?: (error: QuorateError, failures: number) => number;
  /** Converts the last error when no time is left. Default: DEADLINE_EXCEEDED with the outcome `notApplied`. */
  readonly onTimeout?: (cause: QuorateError) => QuorateError;
}

/** Calls `attempt` until it succeeds. Rejects with an error that is not retried, CANCELED, or that of `onTimeout`. */
export async function retryLoop<Result>(
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  { timeout = Infinity, signal, retryIf, onRetry, onTimeout = deadlineExceeded }: RetryPolicy,
  attempt: (deadlineAt: number) => Promise<Result>,
): Promise<Result> {
  const deadlineAt = deadlineAfter(clock.now(), timeout);
  for (let failures = 1; ; failures += 1) {
    try {
      return await attempt(deadlineAt);
    } catch (error) {
      if (!isQuorateError(error) || !retryIf(error)) throw error;
      const pauseMs = onRetry?.(error, failures) ?? backoffMs(failures, random);
      if (clock.now() + pauseMs >= deadlineAt) throw onTimeout(error);
      await pause(clock, pauseMs, signal);
    }
  }
}

function deadlineExceeded(cause: QuorateError): QuorateError {
  return new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true, cause });
}
