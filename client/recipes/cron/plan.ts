/** Decides the next step for a schedule. The decision is pure, so instances with the same state and time agree. */
import type { Attempt, Retry } from './schedule-state.js';
import type { Calendar } from './calendar.js';

export type Step =
  /** Do nothing before `until`. Infinity means waiting until the schedule's keys change. */
  | { readonly kind: 'wait'; readonly until: number }
  /** Claim these scheduled runs for this instance and execute them in order. */
  | { readonly kind: 'run'; readonly attempts: readonly Attempt[] }
  /** Claim these runs again, because their earlier attempt failed or did not finish. */
  | { readonly kind: 'retry'; readonly attempts: readonly Retry[] }
  /** Record the newest due run (the only item of `attempts`) as missed, because it is too late to start. */
  | { readonly kind: 'miss'; readonly attempts: readonly Attempt[] };

export interface Situation {
  readonly calendar: Calendar;
  /** The newest scheduled time whose run an instance has claimed or recorded as missed. */
  readonly decided: number;
  readonly retries: readonly Retry[];
  readonly now: number;
}

export function nextStep({ calendar, decided, retries, now }: Situation): Step {
  const due = calendar.due(decided, now);
  if (due !== undefined) {
    const attempts = due.inTime.map((slot) => ({ slot, attempt: 1 }));
    if (attempts.length > 0) return { kind: 'run', attempts };
    return { kind: 'miss', attempts: [{ slot: due.newest, attempt: 1 }] };
  }
  const nextAt = calendar.wakeAt(decided);
  if (retries.length === 0) return { kind: 'wait', until: nextAt };
  const retryAt = Math.max(...retries.map(({ at }) => at));
  return retryAt <= now ? { kind: 'retry', attempts: retries } : { kind: 'wait', until: Math.min(retryAt, nextAt) };
}
