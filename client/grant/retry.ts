/**
 * Asks the cluster until it answers, however long it is away: the deadline of one attempt is never that of the caller. Only
 * for requests that may be made again.
 */
import { pause } from '../api/pause.js';
import type { CallOptions } from '../calls/caller.js';
import { BACKOFF_CAP_MS, backoffMs } from '../core/backoff.js';
import { isUnavailable } from '../core/is-unavailable.js';
import { deadlineAfter } from '../core/numbers.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import type { Random } from '../lib/random.js';

export interface AskPorts {
  readonly clock: Clock;
  readonly random: Random;
}

/** `isInDoubt`: an earlier attempt may have taken effect. */
export type Ask<Answer> = (options: CallOptions, isInDoubt: boolean) => Promise<Answer>;

export interface AskOptions extends CallOptions {
  /** Nobody else would do it: a client that has too many calls waiting is asked again as well. Default: false. */
  readonly isDuty?: boolean;
}

/** How long one attempt may take. */
const ATTEMPT_MS = 30_000;

/** Rejects with DEADLINE_EXCEEDED after `timeout` (default: never), with CANCELED, and with what no waiting mends. */
export async function untilAnswered<Answer>(
  { clock, random }: AskPorts,
  { timeout = Infinity, signal, isDuty = false }: AskOptions,
  ask: Ask<Answer>,
): Promise<Answer> {
  const deadlineAt = deadlineAfter(clock.now(), timeout);
  let isInDoubt = false;
  for (let failures = 1; ; failures += 1) {
    const askedAt = clock.now();
    try {
      return await ask({ signal, timeout: Math.min(deadlineAt - askedAt, ATTEMPT_MS) }, isInDoubt);
    } catch (error) {
      const isPassing = isUnavailable(error) || (isDuty && isQuorateError(error, 'TOO_MANY_WAITING'));
      if (!isPassing) throw error;
      isInDoubt ||= error.outcome !== 'notApplied';
      // What has waited that long for an answer need not wait before it asks again.
      const pauseMs = clock.now() - askedAt < BACKOFF_CAP_MS ? backoffMs(failures, random) : 0;
      if (clock.now() + pauseMs >= deadlineAt) throw late(error, isInDoubt);
      await pause(clock, pauseMs, signal);
    }
  }
}

function late(cause: QuorateError, isInDoubt: boolean): QuorateError {
  const { detail, attempts, member } = cause;
  const outcome = isInDoubt ? 'unknown' : 'notApplied';
  return new QuorateError('DEADLINE_EXCEEDED', { outcome, retryable: !isInDoubt, detail, attempts, member, cause });
}
