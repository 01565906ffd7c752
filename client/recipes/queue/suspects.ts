/**
 * Decides which jobs a consumer runs apart from all others. A crash counts a loss for each of the consumer's jobs, so a
 * job with many losses runs with ever fewer neighbors, until only the job that causes the crashes gains losses.
 *
 * That separation is short, because it closes the consumer's other slots, and it cannot detect a broken consumer. A job
 * with still more losses is therefore a prime suspect: only its tester runs it, and never beside another prime suspect.
 */
import { decodeConsumer, type StoredJob } from '../../../common/recipes/queue.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { SHARED_LOSSES_MAX } from './job-fate.ts';

/** Each lost consumer after the first divides the number of jobs that run together with a job by this factor. */
const SUSPECTS_DIVISOR = 4;
/** How long separated suspects wait for the consumer's running jobs, which may never end. */
export const DRAIN_MS_MAX = 30_000;
/** Bounds how long suspects have the consumer to themselves, because a job that hangs is lost in every crash too. */
const SEPARATION_MS_PER_LOSS = 30_000;
/** The bound for a job whose next loss makes it a dead letter. A series of poison jobs can bring a long job that far. */
const LAST_SEPARATION_MS = 3_600_000;
const PRIME_SUSPECT_LOSSES = 5;
/** The deferred prime suspects that may pass the backlog in one period. More would starve it while their tester hangs. */
const PASSING_SUSPECTS_MAX = 8;
const PASSING_PERIOD_MS = 15_000;

/** The consumer that may run a prime suspect. `joinedAt` is the revision at which it stored its record. */
export interface Tester {
  readonly id: string;
  readonly joinedAt: number;
}

export function isPrimeSuspect(job: StoredJob): boolean {
  return job.losses >= PRIME_SUSPECT_LOSSES;
}

/**
 * Returns the oldest consumer that has neither failed nor rejected a prime suspect. A consumer that crashes on every job is
 * never the oldest for long, and a poison job crashes the oldest too. Undefined if any consumer may run the job.
 */
export function testerOf(job: StoredJob, consumers: ReadonlyMap<string, KeyValue>): Tester | undefined {
  if (!isPrimeSuspect(job)) return undefined;
  const excluded = [...(job.failedOn ?? []), ...(job.rejectedBy ?? [])];
  for (const kv of [...consumers.values()].sort((a, b) => a.createRevision - b.createRevision)) {
    const record = decodeConsumer(kv.text());
    const id = record?.id ?? kv.key.slice(kv.key.lastIndexOf('/') + 1);
    if (record?.stopping === false && !excluded.includes(id)) return { id, joinedAt: kv.createRevision };
  }
  return undefined;
}

/**
 * Follows the prime suspects that return from a deferral. A busy tester has no free slot, so it gets a suspect only by
 * chance, and each try must not take as long as the whole backlog.
 */
export class DeferredSuspects {
  #periodEndsAt = -Infinity;
  #count = 0;

  /** Records a delayed job that is due. Returns whether it goes to the front of the queue. */
  onDue(job: StoredJob, now: number): boolean {
    if (!isPrimeSuspect(job) || job.deferrals === undefined) return false;
    if (now >= this.#periodEndsAt) {
      this.#periodEndsAt = now + PASSING_PERIOD_MS;
      this.#count = 0;
    }
    return (this.#count += 1) <= PASSING_SUSPECTS_MAX;
  }

  /** Whether a prime suspect has recently waited for its tester. */
  areWaiting(now: number): boolean {
    return now < this.#periodEndsAt + 2 * PASSING_PERIOD_MS;
  }
}

/** Returns the longest time for which a suspect keeps the other slots of its consumer closed. */
export function separationMs({ losses }: StoredJob): number {
  return losses === SHARED_LOSSES_MAX - 1 ? LAST_SEPARATION_MS : SEPARATION_MS_PER_LOSS * losses;
}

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
