/** Reads and repairs work queues, which are stored under `queue/NAME/`. For the wait queues of locks, see grants.ts. */
import type { DeadLetter, QueueStats } from '../../client/index.ts';
import { QUEUE_LAYOUT } from '../../common/recipes/layouts.ts';
import { decodeJob, ERROR_LENGTH_MAX, queueKeys } from '../../common/recipes/queue.ts';
import { CALLS_MAX, pipeline } from '../core/pipeline.ts';
import {
  countUnder,
  type ErrorGroup,
  type JobInfo,
  type QueueConsumer,
  queueOf,
  readErrorGroups,
  readJobs,
  readJobSource,
  readReruns,
} from './jobs.ts';
import { type Found, readRange } from './keys.ts';
import { type FailedJob, type QueueGroups, type QueueOffsets, readFailingHeads, readGroups } from './queue-groups.ts';
import { singleKey } from './ranges.ts';
import type { Recipe, Scope } from './recipes.ts';

export interface QueueInfo {
  readonly name: string;
  readonly stats: QueueStats;
  /** The number of its schedules. */
  readonly schedules: number;
}

export interface QueueDetails extends QueueInfo {
  /** The most active jobs of all consumers together, if the queue has a limit. */
  readonly globalConcurrency: number | undefined;
  readonly groups: QueueGroups;
  readonly consumers: readonly QueueConsumer[];
  /** The longest running first. */
  readonly activeJobs: readonly JobInfo[];
  /** The next ready jobs, then the next delayed ones, then some behind the head of their group. */
  readonly waitingJobs: readonly JobInfo[];
  /** The errors of the first 1,000 dead letters. */
  readonly errors: readonly ErrorGroup[];
  /** The IDs with a pending rerun, among the listed jobs and the first 1,000 IDs. */
  readonly reruns: readonly string[];
  /** True if the queue has more consumers or active jobs than were read. */
  readonly isTruncated: boolean;
  /** Where the next page of each list starts, if it has one. */
  readonly next: QueueOffsets;
}

interface DeadLetterSelection {
  readonly id?: string | undefined;
  readonly error?: string | undefined;
  readonly limit?: number;
  /** Jobs that have failed after this revision are left alone. */
  readonly revision?: number;
}

export type DeadLetterRepair = 'retryDeadLetter' | 'deleteDeadLetter';

/** Names the jobs that each repair accepts. */
export const REPAIRABLE: Readonly<Record<DeadLetterRepair, string>> = {
  retryDeadLetter: 'dead letter or delayed blocking job',
  deleteDeadLetter: 'dead letter or blocking job',
};

/** A job is read with its payload of up to 256 KiB, so these limits are low. */
const ACTIVE_JOBS_MAX = 100;
const WAITING_JOBS_MAX = 10;

export const queues: Recipe<QueueInfo> = {
  noun: 'queue',
  ...QUEUE_LAYOUT,
  async read(scope, name) {
    const stats = await (await queueOf(scope, name)).stats();
    const info = { name, stats, schedules: await countUnder(scope, queueKeys(name).schedules) };
    if (info.schedules > 0 || Object.values(stats).some((count) => count > 0)) return info;
    // An empty queue keeps only this key.
    return (await readDepthKey(scope, name)).count === 0 ? undefined : info;
  },
};

/** Also reads the store's revision. It does so first, so every job that has existed since then is in the counts. */
export const queuesWithRevision: Recipe<QueueInfo & { readonly revision: number }> = {
  ...queues,
  async read(scope, name) {
    const { revision } = await readDepthKey(scope, name);
    const info = await queues.read(scope, name);
    return info && { ...info, revision };
  },
};

function readDepthKey({ admin, namespace }: Scope, name: string): Promise<Found> {
  return readRange(admin, singleKey(Buffer.from(queueKeys(name).depth)), { namespace, countOnly: true });
}

export async function readQueueDetails(
  scope: Scope,
  info: QueueInfo,
  offsets: QueueOffsets = {},
): Promise<QueueDetails> {
  const source = await readJobSource(scope, info.name);
  const [active, ready, delayed, waiting, errors, rerunIds] = await Promise.all([
    readJobs(source, 'active', ACTIVE_JOBS_MAX, offsets.active),
    readJobs(source, 'ready', WAITING_JOBS_MAX, offsets.waiting),
    readJobs(source, 'delayed', WAITING_JOBS_MAX, offsets.waiting),
    readJobs(source, 'waiting', WAITING_JOBS_MAX, offsets.waiting),
    readErrorGroups(source),
    readReruns(source),
  ]);
  const listed = [...active.jobs, ...ready.jobs, ...delayed.jobs, ...waiting.jobs];
  const { groups, next } = await readGroups(source, info.stats, listed, offsets);
  return {
    ...info,
    globalConcurrency: source.limit,
    groups,
    consumers: source.consumers,
    activeJobs: active.jobs.toSorted((a, b) => a.token - b.token),
    waitingJobs: listed.slice(active.jobs.length),
    errors,
    reruns: [...new Set([...listed.flatMap(({ id, hasRerun }) => (hasRerun && id ? [id] : [])), ...rerunIds])],
    isTruncated: source.more || active.next !== undefined,
    next: { ...next, active: active.next, waiting: ready.next ?? delayed.next ?? waiting.next },
  };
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
 * Retries or deletes the dead letter or failing head `id`. Without `id`, it handles up to `limit` of those that exist now
 * and have the `error`, by default all, but deletes no failing head, which can still succeed. `skipped` counts the jobs
 * that were not found under their ID. `hasMore` is true if the limit has left some.
 * `onProgress` receives the count after each job, and can throw to stop.
 */
export async function repairDeadLetters(
  scope: Scope,
  name: string,
  repair: DeadLetterRepair,
  { id, error, limit = Infinity, revision = Infinity }: DeadLetterSelection,
  onProgress?: (count: number) => void,
): Promise<{ readonly count: number; readonly skipped: number; readonly hasMore: boolean }> {
  const queue = await queueOf(scope, name);
  const result = { count: 0, skipped: 0, hasMore: false };
  async function* all(): AsyncGenerator<FailedJob> {
    const prefix = queueKeys(name).dead;
    for await (const kv of (await scope.client()).kv.scan({ prefix })) {
      const [letter = ''] = kv.key.slice(prefix.length).split('/');
      yield { id: letter, error: decodeJob(kv).error ?? '', since: kv.modRevision };
    }
    if (repair === 'retryDeadLetter') yield* readFailingHeads(scope, name);
  }
  async function* selected(): AsyncGenerator<string> {
    let left = limit;
    for await (const job of all()) {
      if (job.since > revision || (error !== undefined && job.error?.slice(0, ERROR_LENGTH_MAX) !== error)) continue;
      result.hasMore = left === 0;
      if (result.hasMore) return;
      left -= 1;
      yield job.id;
    }
  }
  await pipeline(id === undefined ? selected() : [id], CALLS_MAX, async (one) => {
    const isFound = await queue[repair](one);
    result[isFound ? 'count' : 'skipped'] += 1;
    onProgress?.(result.count);
  });
  return result;
}

export async function removeQueue(scope: Scope, name: string): Promise<void> {
  await (await scope.client()).kv.delete({ prefix: queueKeys(name).prefix });
}
