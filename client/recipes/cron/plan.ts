/** Decides the next step for a schedule. The decision is pure, so instances with the same state and time agree. */
import type { Attempt, Retry } from './schedule-state.ts';
import type { Calendar } from './calendar.ts';
import type { Spec } from './spec.ts';

export type Step =
  /** Do nothing before `until`. Infinity means waiting until the schedule's keys change. */
  | { readonly kind: 'wait'; readonly until: number }
  /** Claim these runs for this instance and execute them in order. They begin with `retries`, which were claimed before. */
  | { readonly kind: 'run'; readonly attempts: readonly Attempt[]; readonly retries: readonly Retry[] }
  /** Record the newest due run (the only item of `attempts`) as missed, because it is too late to start. */
  | { readonly kind: 'miss'; readonly attempts: readonly Attempt[] };

export interface Situation {
  readonly calendar: Calendar;
  /** The newest scheduled time whose run an instance has claimed or recorded as missed. */
  readonly decided: number;
  readonly retries: readonly Retry[];
  readonly isCatchingUp: boolean;
  readonly spec: Pick<Spec, 'missed' | 'overlap'>;
  readonly now: number;
}

export function nextStep({ calendar, decided, retries, isCatchingUp, spec, now }: Situation): Step {
  // With `missed.all`, new runs queue behind unfinished ones. Otherwise a new run supersedes them, or runs beside them.
  const backlogMax = typeof spec.missed === 'object' && spec.overlap !== 'allow' ? spec.missed.all : 0;
  if (isCatchingUp && backlogMax > 0) return { kind: 'wait', until: Infinity };
  const due = calendar.due(decided, now);
  if (due !== undefined) {
    const attempts = due.inTime.map((slot) => ({ slot, attempt: 1 }));
    const kept = retries.slice(Math.max(0, retries.length + attempts.length - backlogMax));
    const early = kept.find(({ isRequested, at }) => isRequested === true && at > now);
    if (early !== undefined) return { kind: 'wait', until: Math.min(early.at, calendar.wakeAt(due.newest)) };
    if (attempts.length > 0) return { kind: 'run', attempts: [...kept, ...attempts], retries: kept };
    return { kind: 'miss', attempts: [{ slot: due.newest, attempt: 1 }] };
  }
  const nextAt = calendar.wakeAt(decided);
  if (retries.length === 0) return { kind: 'wait', until: nextAt };
  const retryAt = Math.max(...retries.map(({ at }) => at));
  if (retryAt > now) return { kind: 'wait', until: Math.min(retryAt, nextAt) };
  return { kind: 'run', attempts: retries, retries };
}
