/** Reads a queue's schedules with the counts of their jobs, and builds the operations that change them. */
import { scheduledJobStart } from '../../../common/platform/scheduled-job-start.ts';
import { parseCount } from '../../../common/recipes/queue-groups.ts';
import {
  decodeSchedule,
  encodeSchedule,
  scheduledJobId,
  scheduleOfKey,
  schedulePlace,
  type StoredSchedule,
} from '../../../common/recipes/queue-schedules.ts';
import { cmp, type Condition, del, get, type Op, type Property } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { AddResult } from '../../wire/txn-wire.ts';
import { isUnchanged } from './queue-jobs.ts';
import { BACK, type QueueStore } from './queue-store.ts';

/** A schedule as one read has found it. */
export interface ScheduleState {
  readonly id: string;
  readonly kv: KeyValue;
  readonly nextAt: number;
  readonly schedule: StoredSchedule;
  /** The start of the IDs of its jobs. */
  readonly jobStart: string;
  /** Its jobs in all states, dead letters included. */
  readonly jobs: number;
  readonly deadLetters: number;
  readonly queueDepth: number;
}

/** Returns the schedule in a key, or undefined if another program has written that key. */
export function scheduleIn(
  { keys }: QueueStore,
  kv: KeyValue,
): Pick<ScheduleState, 'id' | 'kv' | 'nextAt' | 'schedule'> | undefined {
  const place = scheduleOfKey(kv.key, keys.schedules);
  const schedule = decodeSchedule(kv.value);
  return place && schedule && { ...place, kv, schedule };
}

export function scheduleRange({ keys }: QueueStore, id: string): { readonly prefix: string } {
  return { prefix: `${keys.schedules}${id}/` };
}

/** Returns those of the schedules that exist. Each takes three operations. */
export async function readSchedules(
  store: QueueStore,
  scheduleIds: readonly string[],
  options: CallOptions,
): Promise<readonly ScheduleState[]> {
  const { deps, keys } = store;
  const jobStarts = scheduleIds.map(scheduledJobStart);
  const reads = scheduleIds.flatMap((id, at) => [
    get(scheduleRange(store, id), { limit: 1 }),
    ...[keys.ids, keys.dead].map((directory) => get({ prefix: directory + jobStarts[at] }, { countOnly: true })),
  ]);
  const read = deps.txn().then(get(keys.depth), ...reads);
  const [depth, ...results] = (await read.commit(options)).results;
  const queueDepth = parseCount(depth?.text()) ?? 0;
  return jobStarts.flatMap((jobStart, at) => {
    const [found, ids, dead] = results.slice(3 * at, 3 * at + 3);
    const stored = found?.entries[0] && scheduleIn(store, found.entries[0]);
    if (stored === undefined) return [];
    return { ...stored, jobStart, jobs: ids?.count ?? 0, deadLetters: dead?.count ?? 0, queueDepth };
  });
}

/** Whether a job of the schedule waits or runs. */
export function isBusy({ jobs, deadLetters }: ScheduleState): boolean {
  return jobs > deadLetters;
}

/** Returns the conditions that the schedule and the counts of its jobs are still those of `state`. */
export function isAsRead(
  { keys }: QueueStore,
  { kv, jobStart, jobs, deadLetters }: ScheduleState,
): readonly Condition[] {
  const countIn = (directory: string): Property<number> => cmp({ prefix: directory + jobStart }).count;
  return [isUnchanged(kv), countIn(keys.ids).equals(jobs), countIn(keys.dead).equals(deadLetters)];
}

/** Returns the operation that adds the schedule's job for the time `at`, and the ID of that job. */
export function jobOf(
  store: QueueStore,
  { jobStart, schedule: { groupId, payload, maxDepth, maxGroupDepth } }: ScheduleState,
  at: number,
  cause: 'due' | 'triggered',
): { readonly id: string; readonly op: Op<AddResult> } {
  const job = { id: scheduledJobId(jobStart, at, cause), groupId, failures: 0, losses: 0, payload };
  return { id: job.id, op: store.add(job, BACK, { isUnique: true, rerun: false, maxDepth, maxGroupDepth }) };
}

/** Returns the operations that replace a schedule. */
export function storeOps(
  store: QueueStore,
  id: string,
  schedule: StoredSchedule,
  nextAt: number,
): readonly Op<unknown>[] {
  return [del(scheduleRange(store, id)), store.write(encodeSchedule(schedule), schedulePlace(id, nextAt))];
}
