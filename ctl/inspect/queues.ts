/** Reads and repairs work queues, which are stored under `queue/NAME/`. For the wait queues of locks, see grants.ts. */
import type { DeadLetter, Queue, QueueStats, StandardSchema } from '@quorate/client';
import { decodeConsumer, QUEUE_LAYOUT, queueKeys, tryDecodeJob } from '@quorate/client/internal/records';
import { readRange } from './keys.js';
import { singleKey } from './ranges.js';
import { readUnder, type Recipe, type Scope } from './recipes.js';

export interface QueueInfo {
  readonly name: string;
  readonly stats: QueueStats;
}

export interface QueueConsumer {
  /** The name of the consumer's client. */
  readonly name: string | undefined;
  readonly lease: string;
  readonly concurrency: number;
}

export interface ActiveJob {
  /** Undefined, like `attempt`, if the stored value is not a job. */
  readonly id: string | undefined;
  readonly attempt: number | undefined;
  readonly token: number;
  /** The lease of the consumer that runs the job. */
  readonly lease: string;
}

export interface QueueDetails extends QueueInfo {
  readonly consumers: readonly QueueConsumer[];
  readonly activeJobs: readonly ActiveJob[];
  /** True if the queue has more consumers or active jobs than were read. */
  readonly isTruncated: boolean;
}

export type DeadLetterRepair = 'retryDeadLetter' | 'deleteDeadLetter';

/** A job is read with its payload of up to 256 KiB, so these limits are low. */
const ACTIVE_JOBS_MAX = 100;
const JOBS_PER_PAGE = 10;
const ANY_JOB: StandardSchema = { '~standard': { version: 1, vendor: 'quoratectl', validate: (value) => ({ value }) } };

export const queues: Recipe<QueueInfo> = {
  noun: 'queue',
  ...QUEUE_LAYOUT,
  async read(scope, name) {
    const stats = await (await queueOf(scope, name)).stats();
    if (Object.values(stats).some((count) => count > 0)) return { name, stats };
    // An empty queue keeps only this key.
    const depth = singleKey(Buffer.from(queueKeys(name).depth));
    const { count } = await readRange(scope.admin, depth, { namespace: scope.namespace, countOnly: true });
    return count === 0 ? undefined : { name, stats };
  },
};

export async function queueOf(scope: Scope, name: string): Promise<Queue<unknown>> {
  return (await scope.client()).queue(name, { value: ANY_JOB });
}

export async function readQueueDetails(scope: Scope, info: QueueInfo): Promise<QueueDetails> {
  const keys = queueKeys(info.name);
  const [records, active] = await Promise.all([
    readUnder(scope, keys.consumers),
    readUnder(scope, keys.active, { limit: ACTIVE_JOBS_MAX, pageKeys: JOBS_PER_PAGE }),
  ]);
  const consumers = records.entries.flatMap(({ value, lease }) => {
    const record = decodeConsumer(value.toString());
    if (lease === undefined || record === undefined) return [];
    return [{ name: record.name, lease, concurrency: record.concurrency }];
  });
  const activeJobs = active.entries.map(({ key, value, modRevision: token }): ActiveJob => {
    const job = tryDecodeJob(value);
    const [lease = ''] = key.toString().split('/');
    return { id: job?.id, attempt: job && job.failures + job.losses + 1, token, lease };
  });
  return { ...info, consumers, activeJobs, isTruncated: records.more || active.more };
}

/** Returns `limit` dead letters in the order of their IDs, after skipping the first `offset`. */
export async function readDeadLetters(
  scope: Scope,
  name: string,
  limit: number,
  offset = 0,
): Promise<readonly DeadLetter[]> {
  let skipped = 0;
  const letters: DeadLetter[] = [];
  for await (const letter of (await queueOf(scope, name)).deadLetters()) {
    if (skipped < offset) skipped += 1;
    else if (letters.push(letter) === limit) break;
  }
  return letters;
}

/**
 * Retries or deletes the dead letter `id`, or without `id` all that exist now. `skipped` counts the dead letters that
 * were not found under their ID.
 */
export async function repairDeadLetters(
  scope: Scope,
  name: string,
  repair: DeadLetterRepair,
  id: string | undefined,
): Promise<{ readonly count: number; readonly skipped: number }> {
  const queue = await queueOf(scope, name);
  const result = { count: 0, skipped: 0 };
  for await (const letter of id === undefined ? queue.deadLetters() : [{ id }]) {
    result[(await queue[repair](letter.id)) ? 'count' : 'skipped'] += 1;
  }
  return result;
}

export async function removeQueue(scope: Scope, name: string): Promise<void> {
  await (await scope.client()).kv.delete({ prefix: queueKeys(name).prefix });
}
