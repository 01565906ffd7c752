/** Retries idempotent requests through an outage of any length. Each attempt has its own timeout. */
import { retryLoop } from '../../calls/retry-loop.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { BACKOFF_CAP_MS, backoffMs } from '../../core/backoff.ts';
import type { ErrorCode } from '../../core/error-code.ts';
import { isUnavailable, QuorateError } from '../../core/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Random } from '../../lib/random.ts';

export interface RetryDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/** Sends one attempt of a request. `isInDoubt` is true if an earlier attempt may have been applied. */
type Send<Answer> = (options: CallOptions, isInDoubt: boolean) => Promise<Answer>;

export interface RetryOptions extends CallOptions {
  /** Selects the errors to retry. Default: `isUnavailable`. */
  readonly retryIf?: (error: QuorateError) => boolean;
}

/** Errors that replace the lost reply of a write. A new request gets a real reply. */
const REPLY_LOST: readonly ErrorCode[] = ['SEQUENCE_SETTLED', 'REPLY_TOO_OLD'];
/** The timeout of one attempt. */
export const ATTEMPT_MS = 30_000;

const INNER_MS_MIN = 5_000;

/** Returns the timeout of a repeated request that serves calls with their own timeouts, such as that for a shared lease. */
export function innerTimeoutMs({ timeoutMs }: { readonly timeoutMs: number }): number {
  return Math.max(timeoutMs, INNER_MS_MIN);
}

/** Also selects TOO_MANY_WAITING, for background work that no caller would repeat. */
export function isUnavailableOrBusy(error: QuorateError): boolean {
  return error.code === 'TOO_MANY_WAITING' || isUnavailable(error);
}

/** Selects every error after which a new request may succeed, such as the loss of the lease of a `ttl`. */
export function isTransient(error: QuorateError): boolean {
  return error.retryable || REPLY_LOST.includes(error.code) || isUnavailable(error);
}

/** Retries `send` until it succeeds. Rejects with a permanent error, CANCELED, or DEADLINE_EXCEEDED after `timeout`. */
export function withRetries<Answer>(
  deps: RetryDeps,
  { timeout, signal, retryIf = isUnavailable }: RetryOptions,
  send: Send<Answer>,
): Promise<Answer> {
  const { clock, random } = deps;
  let isInDoubt = false;
  let sentAt = 0;
  const onRetry = (error: QuorateError, failures: number): number => {
    isInDoubt ||= error.outcome !== 'notApplied';
    // No backoff is needed after an attempt that itself took as long as the maximum backoff.
    return clock.now() - sentAt < BACKOFF_CAP_MS ? backoffMs(failures, random) : 0;
  };
  const onTimeout = (cause: QuorateError): QuorateError => late(cause, isInDoubt);
  return retryLoop(deps, { timeout, signal, retryIf, onRetry, onTimeout }, (deadlineAt) => {
    sentAt = clock.now();
    return send({ signal, timeout: Math.min(deadlineAt - sentAt, ATTEMPT_MS) }, isInDoubt);
  });
}

/** Commits an idempotent transaction through `withRetries`. */
export function commitWithRetries<Result>(
  deps: RetryDeps,
  options: RetryOptions,
  txn: { commit(options: CallOptions): Promise<Result> },
): Promise<Result> {
  return withRetries(deps, options, (attempt) => txn.commit(attempt));
}

function late(cause: QuorateError, isInDoubt: boolean): QuorateError {
  const { detail, attempts, member } = cause;
  const outcome = isInDoubt ? 'unknown' : 'notApplied';
  return new QuorateError('DEADLINE_EXCEEDED', { outcome, retryable: !isInDoubt, detail, attempts, member, cause });
}
