/**
 * Decides which jobs a consumer runs apart from all others. A crash counts a loss for each of the consumer's jobs, so a
 * job with many losses runs with ever fewer neighbors, until only the job that causes the crashes gains losses.
 */
import type { StoredJob } from '../../../common/recipes/queue.ts';

/** Each lost consumer after the first divides the number of jobs that run together with a job by this factor. */
const SUSPECTS_DIVISOR = 4;
/** How long separated suspects wait for the consumer's running jobs, which may never end. */
export const DRAIN_MS_MAX = 30_000;
/** Bounds how long suspects have the consumer to themselves, because a hung job also loses a consumer with every deploy. */
export const SEPARATION_MS_PER_LOSS = 30_000;

/** Whether the job has lost enough consumers to be suspected of crashing them. */
export function isSuspect(job: StoredJob, concurrency: number): boolean {
  return suspectsMax(job, concurrency) < concurrency;
}

/** Returns the suspects that run together next: those with the most losses. */
export function worstSuspects<Suspect extends { readonly job: StoredJob }>(
  suspects: readonly Suspect[],
  concurrency: number,
): readonly Suspect[] {
  const sorted = suspects.toSorted((a, b) => b.job.losses - a.job.losses);
  return sorted.slice(0, sorted[0] && suspectsMax(sorted[0].job, concurrency));
}

/** Returns how many jobs may run together if `job` is among them. */
function suspectsMax({ losses }: StoredJob, concurrency: number): number {
  return Math.max(1, Math.floor(concurrency / SUSPECTS_DIVISOR ** Math.max(0, losses - 1)));
}
