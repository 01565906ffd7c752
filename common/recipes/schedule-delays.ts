/** Decides why a queue's schedule has not added the job that is due, for `doctor`, `quoratectl queues` and the console. */
import type { StoredSchedule } from './queue-schedules.ts';

export const DELAY_TEXTS = {
  'no-consumer': 'the queue has no consumer',
  'group-blocked': 'a dead letter blocks its group',
  'earlier-job': 'its earlier job waits or runs',
  'queue-full': 'the queue has reached its maxDepth',
  'group-full': 'its group has reached maxGroupDepth',
  unknown: 'no consumer has added its job: check the logs of the consumers',
} as const;

/** Only `earlier-job` is healthy. */
export type ScheduleDelay = keyof typeof DELAY_TEXTS;

/** A schedule is overdue this long after its due time, which outlasts the restart of an application. */
export const SCHEDULE_OVERDUE_MS = 60_000;

export interface ScheduleFacts {
  readonly hasConsumer: boolean;
  readonly queueDepth: number;
  /** The schedule's jobs in all states, dead letters included. */
  readonly jobs: number;
  readonly deadLetters: number;
  /** Undefined if the schedule has no group. */
  readonly group: { readonly depth: number; readonly isBlocked: boolean } | undefined;
}

export function delayOf(
  { maxDepth, maxGroupDepth }: Pick<StoredSchedule, 'maxDepth' | 'maxGroupDepth'>,
  { hasConsumer, queueDepth, jobs, deadLetters, group }: ScheduleFacts,
): ScheduleDelay {
  if (!hasConsumer) return 'no-consumer';
  // An earlier job in a blocked group never ends by itself.
  if (group?.isBlocked === true) return 'group-blocked';
  if (jobs > deadLetters) return 'earlier-job';
  if (queueDepth >= maxDepth) return 'queue-full';
  return group !== undefined && group.depth >= maxGroupDepth ? 'group-full' : 'unknown';
}
