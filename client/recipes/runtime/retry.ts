/** Retries idempotent requests through an outage of any length. Each attempt has its own timeout. */
import { pause } from '../../calls/waiting.js';
import type { CallOptions } from '../../calls/caller.js';
import { BACKOFF_CAP_MS, backoffMs } from '../../core/backoff.js';
import type { ErrorCode } from '../../core/error-code.js';
import { deadlineAfter } from '../../core/numbers.js';
import { isQuorateError, isUnavailable, QuorateError } from '../../core/quorate-error.js';
import type { Clock } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';

export interface RetryPorts {
  readonly clock: Clock;
  readonly random: Random;
}

/** Sends one attempt of a request. `isInDoubt` is true if an earlier attempt may have been applied. */
type Send<Answer> = (options: CallOptions, isInDoubt: boolean) => Promise<Answer>;

export interface RetryOptions extends CallOptions {
  /** Also retries after TOO_MANY_WAITING, for background work that no caller would repeat. Default: false. */
  readonly retriesWhenBusy?: boolean;
  /** Also retries after every other retryable error, such as the loss of the lease of a `ttl`. Default: false. */
  readonly retriesAll?: boolean;
}

/** Errors that replace the lost reply of a write. A new request gets a real reply. */
const REPLY_LOST: readonly ErrorCode[] = ['SEQUENCE_SETTLED', 'REPLY_TOO_OLD'];
/** The timeout of one attempt. */
const ATTEMPT_MS = 30_000;

/** Retries `send` until it succeeds. Rejects with a permanent error, CANCELED, or DEADLINE_EXCEEDED after `timeout`. */
export async function withRetries<Answer>(
  { clock, random }: RetryPorts,
  { timeout = Infinity, signal, retriesWhenBusy = false, retriesAll = false }: RetryOptions,
  send: Send<Answer>,
): Promise<Answer> {
  const deadlineAt = deadlineAfter(clock.now(), timeout);
  let isInDoubt = false;
  for (let failures = 1; ; failures += 1) {
    const sentAt = clock.now();
    try {
      return await send({ signal, timeout: Math.min(deadlineAt - sentAt, ATTEMPT_MS) }, isInDoubt);
    } catch (error) {
      const isTransient =
        isUnavailable(error) ||
        (retriesWhenBusy && isQuorateError(error, 'TOO_MANY_WAITING')) ||
        (retriesAll && isQuorateError(error) && (error.retryable || REPLY_LOST.includes(error.code)));
      if (!isTransient) throw error;
      isInDoubt ||= error.outcome !== 'notApplied';
      // No backoff is needed after an attempt that itself took as long as the maximum backoff.
      const pauseMs = clock.now() - sentAt < BACKOFF_CAP_MS ? backoffMs(failures, random) : 0;
      if (clock.now() + pauseMs >= deadlineAt) throw late(error, isInDoubt);
      await pause(clock, pauseMs, signal);
    }
  }
}

/** Commits an idempotent transaction through `withRetries`. */
export function commitWithRetries<Result>(
  ports: RetryPorts,
  options: RetryOptions,
  txn: { commit(options: CallOptions): Promise<Result> },
): Promise<Result> {
  return withRetries(ports, options, (attempt) => txn.commit(attempt));
}

function late(cause: QuorateError, isInDoubt: boolean): QuorateError {
  const { detail, attempts, member } = cause;
  const outcome = isInDoubt ? 'unknown' : 'notApplied';
  return new QuorateError('DEADLINE_EXCEEDED', { outcome, retryable: !isInDoubt, detail, attempts, member, cause });
}
