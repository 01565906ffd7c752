/** Decides what becomes of a job whose attempt has not completed it. The consumer and the upkeep store the result. */
import { type StoredJob, withConsumer } from '../../../common/recipes/queue.ts';
import { backoffDelayMs } from '../../core/backoff.ts';
import { ALARM_PAUSE_MS } from '../workers/worker.ts';

/** The options of `queue.process` that decide a job's fate, and the consumer's ID. */
export interface FateRules {
  /** Identifies one call of `process` across its leases. */
  readonly id: string;
  readonly attempts: number | undefined;
  readonly backoff: number;
  readonly skipDeadLetters: boolean;
}

/**
 * - `error`: the function has thrown or timed out. `retryAfterMs` comes from a `RetryAfterError`.
 * - `noSpace`: the function has thrown NO_SPACE.
 * - `invalid`: no consumer can decode the job.
 */
export interface Failure {
  readonly kind: 'error' | 'noSpace' | 'invalid';
  readonly message: string;
  readonly retryAfterMs?: number | undefined;
}

/**
 * - `interrupted`, `excused`: see `ErrorFate`. A job that has not started is `interrupted` too.
 * - `outlasted`: the job still ran when the stop of its consumer ended.
 * - `lost`: the job's consumer has crashed, or was cut off from a serving cluster. `isAlone` if that consumer had no other job.
 */
export type Setback =
  | Failure
  | { readonly kind: 'interrupted' | 'excused' | 'outlasted' }
  | { readonly kind: 'lost'; readonly isAlone: boolean };

/** `job` is the job to store. It returns to the `front` of the queue, joins its end as a `retry`, or is a `dead` letter. */
export type Fate =
  | { readonly kind: 'front' | 'dead'; readonly job: StoredJob }
  | { readonly kind: 'retry'; readonly job: StoredJob; readonly delayMs: number };

const ATTEMPTS = 5;
const BACKOFF_MS_MAX = 3_600_000;
/** A job becomes a dead letter when it has lost this many consumers, because it may be what kills them. */
const LOSSES_MAX = 10;
/** The limit for a job that was lost together with other jobs, any of which may have been the cause. */
export const SHARED_LOSSES_MAX = 20;
/** A job can cause the stops that it outlasts, as with an unhandled rejection whose handler calls `close`. */
const STOPS_MAX = 50;

export function fateOfJob(job: StoredJob, setback: Setback, rules: FateRules): Fate {
  switch (setback.kind) {
    case 'interrupted':
      return toFront(job);
    case 'excused':
      return toFront({ ...job, stopErrors: (job.stopErrors ?? 0) + 1 });
    case 'outlasted': {
      const stops = (job.stops ?? 0) + 1;
      return toFront(
        { ...job, stops },
        stops >= STOPS_MAX ? `${stops} consumers stopped while they ran the job` : undefined,
      );
    }
    case 'lost': {
      const losses = job.losses + 1;
      const isSpent = losses >= (setback.isAlone ? LOSSES_MAX : SHARED_LOSSES_MAX);
      return toFront({ ...job, losses }, isSpent ? `${losses} consumers were lost while they had the job` : undefined);
    }
    case 'invalid':
      return toDead(withFailure(job), setback.message);
    // A NOSPACE alarm would otherwise turn a whole backlog into dead letters.
    case 'noSpace':
      return toRetry(withFailure(job), Math.max(rules.backoff, ALARM_PAUSE_MS));
    case 'error': {
      const { message, retryAfterMs } = setback;
      const failed = withFailure(job);
      if (retryAfterMs === Infinity || failed.failures >= attemptsOf(job, rules)) return toDead(failed, message);
      if (retryAfterMs !== undefined) return toRetry(failed, rules.backoff, retryAfterMs);
      return toRetry({ ...failed, failedOn: withConsumer(job.failedOn, rules.id) }, rules.backoff);
    }
  }
}

/** Returns how often `job` may throw. */
export function attemptsOf(_job: StoredJob, rules: FateRules): number {
  return rules.attempts ?? ATTEMPTS;
}

/** Whether `job` would block its group as a dead letter. */
export function wouldBlockGroup(job: StoredJob, rules: FateRules): boolean {
  return job.groupId !== undefined && !rules.skipDeadLetters;
}

/** A failure ends the job's wait for another consumer. */
function withFailure(job: StoredJob): StoredJob {
  return { ...job, failures: job.failures + 1, deferrals: undefined, unreadableMs: undefined };
}

/** A stored value that is not a job has an error already, and so becomes a dead letter wherever it is moved. */
function toFront(job: StoredJob, limitError?: string): Fate {
  const error = job.error ?? limitError;
  return error === undefined ? { kind: 'front', job } : toDead(job, error);
}

function toRetry(job: StoredJob, baseMs: number, delayMsMin = 0): Fate {
  const backoffMs = backoffDelayMs({ baseMs, maxMs: BACKOFF_MS_MAX }, job.failures);
  return { kind: 'retry', job, delayMs: Math.max(backoffMs, delayMsMin) };
}

function toDead(job: StoredJob, error: string): Fate {
  return { kind: 'dead', job: { ...job, error } };
}
