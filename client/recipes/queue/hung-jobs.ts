/**
 * Reports a job that has shown no progress for an hour while other jobs wait behind it. A long job can be healthy, so
 * nothing is aborted. One timer samples the running jobs, so a job that ends between two samples costs nothing.
 */
import { scheduledJobStart } from '../../../common/platform/scheduled-job-start.ts';
import { groupIdOf } from '../../../common/recipes/queue-groups.ts';
import { parseScheduledJobId, SCHEDULED_JOB_START, scheduleOfKey } from '../../../common/recipes/queue-schedules.ts';
import { DIGEST_MARK } from '../../../common/recipes/work-sets.ts';
import { HUNG_JOBS_MAX, HUNG_REPORT_MS } from '../../../common/work-outcomes.ts';
import { onProgress } from '../../api/progress.ts';
import { get } from '../../api/txn.ts';
import { pause } from '../../calls/waiting.ts';
import type { Worker } from '../workers/worker.ts';
import type { JobAssignment } from './job.ts';
import type { QueueStore } from './queue-store.ts';

const HUNG_AFTER_MS = 3_600_000;

/** What the samples have shown about a running job. */
interface Sampled {
  /** The time of the first sample, or of the job's latest progress. */
  quietSince: number;
  hasWarned: boolean;
  /** The ID of the schedule that has added the job. The search can read many keys, so it runs once. */
  scheduleId?: Promise<string | undefined>;
}

/** The jobs of one consumer. */
export interface ConsumerJobs {
  /** Returns the jobs whose functions have not returned, the oldest first. */
  readonly running: () => Iterable<JobAssignment>;
  /** Whether a job waits for this consumer in particular: in one of its slots, or as a prime suspect. */
  readonly isAwaited: () => boolean;
}

export class HungJobs {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #jobs: ConsumerJobs;
  readonly #sampled = new WeakMap<JobAssignment, Sampled>();

  constructor(worker: Worker, store: QueueStore, jobs: ConsumerJobs) {
    this.#worker = worker;
    this.#store = store;
    this.#jobs = jobs;
  }

  async run(): Promise<never> {
    const { deps, signal } = this.#worker;
    for (;;) {
      await pause(deps.clock, HUNG_REPORT_MS, signal);
      await this.#sample();
    }
  }

  async #sample(): Promise<void> {
    const { clock } = this.#worker.deps;
    const running = Array.from(this.#jobs.running(), (job) => [job, this.#sampledOf(job)] as const);
    let reported = 0;
    for (const [job, sampled] of running) {
      const isQuiet = (): boolean => clock.now() - sampled.quietSince >= HUNG_AFTER_MS;
      if (!isQuiet() || !(await this.#holdsUpOthers(job, sampled))) continue;
      // The reads can last as long as an outage.
      if (!isQuiet() || !Iterator.from(this.#jobs.running()).some((other) => other === job)) continue;
      this.#report(job, sampled);
      if ((reported += 1) === HUNG_JOBS_MAX) return;
    }
  }

  #sampledOf(job: JobAssignment): Sampled {
    const { clock } = this.#worker.deps;
    return this.#sampled.getOrInsertComputed(job, () => {
      const sampled = { quietSince: clock.now(), hasWarned: false };
      onProgress(job, () => {
        sampled.quietSince = clock.now();
        sampled.hasWarned = false;
      });
      return sampled;
    });
  }

  /** Whether a job waits for a slot, or is next in the group, the rerun or the schedule of `job`. */
  async #holdsUpOthers(job: JobAssignment, sampled: Sampled): Promise<boolean> {
    const worker = this.#worker;
    const { keys } = this.#store;
    if (this.#jobs.isAwaited()) return true;
    const prefixes = job.group === undefined ? [keys.ready] : [keys.ready, `${keys.waiting}${groupIdOf(job.group)}/`];
    const reads = prefixes.map((prefix) => get({ prefix }, { limit: 1, keysOnly: true }));
    const [rerun, ...waiting] = (await worker.commit(worker.deps.txn().then(get(keys.ids + job.id), ...reads))).results;
    if ((rerun?.value.length ?? 0) > 0 || waiting.some(({ entries }) => entries.length > 0)) return true;
    const scheduleId = await (sampled.scheduleId ??= this.#findSchedule(job.id));
    if (scheduleId === undefined) return false;
    if (!this.#store.knowsTime) await worker.send(this.#store.fetchTime);
    const [schedule] = await this.#listSchedules(`${scheduleId}/`);
    return schedule !== undefined && schedule.nextAt <= this.#store.now();
  }

  async #findSchedule(jobId: string): Promise<string | undefined> {
    const { start } = parseScheduledJobId(jobId) ?? {};
    if (start === undefined) return undefined;
    const name = start.slice(SCHEDULED_JOB_START.length, -1);
    if (!name.includes(DIGEST_MARK)) return name;
    // The name is shortened and has dashes for colons, so only its first part is certain.
    const [firstPart = ''] = name.slice(0, name.indexOf(DIGEST_MARK)).split('-');
    return (await this.#listSchedules(firstPart)).find(({ id }) => scheduledJobStart(id) === start)?.id;
  }

  #listSchedules(keyStart: string): Promise<readonly { readonly id: string; readonly nextAt: number }[]> {
    const { deps, keys } = this.#store;
    return this.#worker.send(async (options) => {
      const found = await Array.fromAsync(
        deps.kv.scan({ prefix: keys.schedules + keyStart }, { ...options, keysOnly: true }),
        ({ key }) => scheduleOfKey(key, keys.schedules),
      );
      return found.filter((schedule) => schedule !== undefined);
    });
  }

  #report({ id, token }: JobAssignment, sampled: Sampled): void {
    const { clock, reports } = this.#worker.deps;
    const durationMs = clock.now() - sampled.quietSince;
    reports?.add({ kind: 'job-hanging', name: this.#store.prefix.slice(0, -1), item: id, token, durationMs });
    if (sampled.hasWarned) return;
    sampled.hasWarned = true;
    this.#worker.warn(
      `job ${JSON.stringify(id)} has neither ended nor reported progress for ${Math.floor(durationMs / 60_000)} minutes, ` +
        'and other jobs wait behind it. Set jobTimeout or progressTimeout to end a hung job, or call reportProgress in a long one',
    );
  }
}
