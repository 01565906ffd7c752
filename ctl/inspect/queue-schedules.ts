/** Reads, triggers and removes the schedules of a work queue. For those of `client.cron`, see schedules.ts. */
import { scheduledJobStart } from '../../common/platform/scheduled-job-start.ts';
import { isName } from '../../common/recipes/fields.ts';
import { groupOfId, parseCount } from '../../common/recipes/queue-groups.ts';
import { decodeSchedule, scheduleOfKey, type StoredSchedule } from '../../common/recipes/queue-schedules.ts';
import { queueKeys } from '../../common/recipes/queue.ts';
import { DELAY_TEXTS, delayOf, type ScheduleDelay, type ScheduleFacts } from '../../common/recipes/schedule-delays.ts';
import { Failure, usageError } from '../core/failure.ts';
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { countUnder, queueOf, readKey, scan } from './jobs.ts';
import type { QueueInfo } from './queues.ts';
import { readUnder, type Scope } from './recipes.ts';

export type QueueScheduleInfo = StoredSchedule['timing'] & {
  readonly id: string;
  readonly group: string | undefined;
  /** Undefined if the rule is never due again. */
  readonly next: Date | undefined;
  /** Why the job that is due has not been added, as a code and as text. */
  readonly delay: ScheduleDelay | undefined;
  readonly reason: string | undefined;
  /** The ID of a job that the schedule has added, if the queue has no consumer to run it. */
  readonly pendingJob: string | undefined;
};

export interface QueueSchedulePage {
  readonly schedules: readonly QueueScheduleInfo[];
  /** The `from` of the next page, or undefined on the last page. */
  readonly next: string | undefined;
}

interface Found {
  readonly id: string;
  readonly nextAt: number;
  readonly schedule: Omit<StoredSchedule, 'payload'>;
}

export const NO_CONSUMER_TEXT = 'the queue has no consumer, so the job waits until one starts';

/** A consumer may need this long to add the jobs of many schedules that are due together. */
const ADDING_MS = 10_000;

/** Returns up to `limit` schedules in the order of their keys, starting at the ID `from`. */
export async function readQueueSchedules(
  scope: Scope,
  queue: QueueInfo,
  limit: number,
  from = '',
): Promise<QueueSchedulePage> {
  const keys = queueKeys(queue.name);
  const found: Found[] = [];
  const budget = { keys: Infinity, bytes: Infinity, from: Buffer.from(from && `${from}/`) };
  await scan(scope, keys.schedules, budget, ({ key, value }) => {
    const place = scheduleOfKey(key.toString(), '');
    // Only the header is kept, because a payload has up to 256 KiB.
    const schedule = decodeSchedule(Buffer.from(value.subarray(0, value.indexOf('\n') + 1)));
    return place !== undefined && schedule !== undefined && found.push({ ...place, schedule }) > limit;
  });
  const queueDepth = parseCount((await readKey(scope, keys.depth))?.value.toString()) ?? 0;
  const schedules = await pipeline(found.slice(0, limit), LARGE_CALLS_MAX, (one) =>
    describe(scope, queue, queueDepth, one),
  );
  return { schedules, next: found[limit]?.id };
}

async function describe(
  scope: Scope,
  { name, stats }: QueueInfo,
  queueDepth: number,
  { id, nextAt, schedule }: Found,
): Promise<QueueScheduleInfo> {
  const { timing, groupId } = schedule;
  const next = new Date(nextAt);
  const { ids, dead } = queueKeys(name);
  const start = scheduledJobStart(id);
  const isUnattended = stats.consumers === 0 && stats.ready + stats.delayed + stats.active > 0;
  const [pending] = isUnattended ? (await readUnder(scope, ids + start, { keysOnly: true, limit: 1 })).entries : [];
  const info = {
    id,
    ...timing,
    group: groupId && groupOfId(groupId),
    next: Number.isNaN(next.getTime()) ? undefined : next,
    delay: undefined,
    reason: undefined,
    pendingJob: pending && start + pending.key.toString(),
  };
  const lateMs = Date.now() - nextAt;
  if (lateMs < 0) return info;
  const [jobs, deadLetters, group] = await Promise.all([
    countUnder(scope, ids + start),
    stats.dead === 0 ? 0 : countUnder(scope, dead + start),
    groupId === undefined ? undefined : readGroupFacts(scope, name, groupId),
  ]);
  const delay = delayOf(schedule, { hasConsumer: stats.consumers > 0, queueDepth, jobs, deadLetters, group });
  return delay === 'unknown' && lateMs < ADDING_MS ? info : { ...info, delay, reason: DELAY_TEXTS[delay] };
}

async function readGroupFacts(scope: Scope, name: string, groupId: string): Promise<ScheduleFacts['group']> {
  const keys = queueKeys(name);
  const [head, waiting, aside] = await Promise.all([
    readKey(scope, keys.heads + groupId),
    countUnder(scope, `${keys.waiting}${groupId}/`),
    countUnder(scope, `${keys.aside}${groupId}/`),
  ]);
  const isBlocked = (keys.prefix + (head?.value.toString() ?? '')).startsWith(keys.dead);
  return { depth: Number(head !== undefined) + waiting + aside, isBlocked };
}

/** Adds a job of a schedule now, and returns its ID. Throws Failure if an earlier job of the schedule waits or runs. */
export async function triggerQueueSchedule(scope: Scope, name: string, id: string): Promise<string> {
  checkId(id);
  if ((await countUnder(scope, `${queueKeys(name).schedules}${id}/`)) === 0) throw noSuchSchedule(name, id);
  const job = await (await queueOf(scope, name)).trigger(id);
  if (job.id !== undefined) return job.id;
  throw new Failure('conditionFalse', `an earlier job of the schedule ${JSON.stringify(id)} waits or runs`);
}

/** Throws Failure if there is no such schedule. */
export async function removeQueueSchedule(scope: Scope, name: string, id: string): Promise<void> {
  checkId(id);
  if (!(await (await queueOf(scope, name)).unschedule(id))) throw noSuchSchedule(name, id);
}

function checkId(id: string): void {
  if (!isName(id))
    throw usageError(`${JSON.stringify(id)} is not the ID of a schedule, which has 1 to 128 bytes and no slash`);
}

function noSuchSchedule(name: string, id: string): Failure {
  return new Failure('notFound', `the queue ${JSON.stringify(name)} has no schedule ${JSON.stringify(id)}`);
}
