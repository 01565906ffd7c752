/** Checks the progress of a queue against the committed log: which jobs completed, and why the others did not. */
import type { Job } from '../../../../client/index.ts';
import { decodeConsumer, queueKeys, tryDecodeJob } from '../../../../common/recipes/queue.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';
import type { Deployment } from './deployment.ts';
import { WorkChecks } from './work-checks.ts';

export type JobKind = 'plain' | 'poison' | 'hangs once' | 'new schema' | 'rerun';
export type Role = 'healthy' | 'broken' | 'old schema';

export interface JobRecord {
  readonly kind: JobKind;
  /** For a job that was added to a healthy cluster, the true time at which its delay ends. */
  readonly dueAt: number | undefined;
  /** The broken consumers on which the job has failed. */
  readonly brokenProcesses: Set<string>;
  isCompleted: boolean;
  /** The attempt whose handler never returns. */
  hung?: Job<number>;
}

/** The revisions of a job's first and last write, and the error of a dead letter. */
interface LoggedJob {
  readonly from: number;
  readonly to: number;
  readonly error: string | undefined;
}

/** The error of a consumer that fails every job. */
export const BROKEN_HOST = 'this host is broken';
/** How early a delayed job may start: clocks drift, and a client's estimate of the time lags by a response time. */
const EARLY_MS_MAX = 400;
const KEYS = queueKeys('q');

export class BadJobChecks {
  readonly schemaTimeout: number;
  readonly jobs: JobRecord[] = [];
  /** The role of each consumer, by the name of its process. */
  readonly roles = new Map<string, Role>();
  /** Set when the faults have ended, and all consumers have recovered. */
  isClusterHealthy = false;
  readonly #deps: WorkloadDeps;
  readonly #deployment: Deployment;
  readonly #log: WorkChecks;

  constructor(deps: WorkloadDeps, deployment: Deployment, schemaTimeout: number) {
    this.schemaTimeout = schemaTimeout;
    this.#deps = deps;
    this.#deployment = deployment;
    this.#log = new WorkChecks(deps, deployment.findings);
  }

  get isQueueUnused(): boolean {
    return this.#log.eventsOf(KEYS.depth).length === 0;
  }

  /** Returns the number of a new job. */
  begin(kind: JobKind, delay: number): number {
    const dueAt = this.isClusterHealthy ? this.#deps.clock.now() + delay : undefined;
    return this.jobs.push({ kind, dueAt, brokenProcesses: new Set(), isCompleted: false }) - 1;
  }

  started({ value }: Job<number>): JobRecord {
    const record = this.jobs[value] as JobRecord;
    const earlyMs = (record.dueAt ?? 0) - this.#deps.clock.now();
    if (earlyMs > EARLY_MS_MAX) this.#report('early', `job ${value} started ${earlyMs} ms before its delay ended`);
    return record;
  }

  /** Returns the unfinished jobs, or the difference between the registered consumers and the running ones. */
  unsettled(): string | undefined {
    const registered = [...this.#log.stateAt(KEYS.consumers).values()].map((text) =>
      String(decodeConsumer(text)?.name),
    );
    const running = [...this.#deployment.pods.keys()].map(({ args }) => args.process.name);
    const got = registered.sort().join();
    const wanted = running
      .filter((name) => this.roles.has(name))
      .sort()
      .join();
    return this.#log.unfinishedJobs() ?? (got === wanted ? undefined : `the consumers are [${got}], not [${wanted}]`);
  }

  judge(): void {
    const { tally } = this.#deployment;
    if (this.isQueueUnused) tally.add('progress runs without a job');
    const logged = this.#loggedJobs();
    const newestRerun = [...logged.keys()].findLast((number) => this.jobs[number]?.kind === 'rerun');
    for (const [number, life] of logged) {
      const record = this.jobs[number] as JobRecord;
      const { kind, dueAt, isCompleted, hung } = record;
      if (dueAt !== undefined && hung?.signal.aborted === false)
        this.#report('signal', `the hung attempt of job ${number} was not aborted`);
      if (life.error !== undefined) {
        const cause = this.#allowedDeath(record, life);
        if (cause === undefined) this.#report('dead', `job ${number} (${kind}) is a dead letter: ${life.error}`);
        else tally.add(`progress job dead: ${cause}`);
      } else if (isCompleted) tally.add(`progress job completed: ${kind}`);
      else if (kind !== 'rerun' || number === newestRerun)
        this.#report('lost', `job ${number} (${kind}) never completed`);
    }
  }

  /** Returns the jobs in the order in which they entered the log. */
  #loggedJobs(): ReadonlyMap<number, LoggedJob> {
    const jobs = new Map<number, LoggedJob>();
    for (const { kv, revision } of this.#log.eventsOf(KEYS.prefix)) {
      const job = tryDecodeJob(Buffer.from(kv.value, 'latin1'));
      if (job === undefined) continue;
      const number = Number(job.payload.toString());
      jobs.set(number, { from: jobs.get(number)?.from ?? revision.main, to: revision.main, error: job.error });
    }
    return jobs;
  }

  /** Returns the documented reason for which the job may be a dead letter, if there is one. */
  #allowedDeath({ kind, hung, brokenProcesses }: JobRecord, life: LoggedJob): string | undefined {
    if (kind === 'poison') return 'poison';
    if (hung !== undefined && brokenProcesses.size > 0) return 'failed on a healthy and a broken consumer';
    if (brokenProcesses.size > 1) return 'failed on two broken processes';
    const needsHealthy = life.error === BROKEN_HOST || (kind === 'new schema' && this.schemaTimeout === 0);
    return needsHealthy && this.#lackedConsumer(life) ? 'no healthy consumer' : undefined;
  }

  /** Returns whether the queue had no healthy consumer at some time in the job's life. */
  #lackedConsumer({ from, to }: LoggedJob): boolean {
    const isHealthy = (text: string): boolean => {
      const consumer = decodeConsumer(text);
      return consumer?.stopping === false && this.roles.get(consumer.name ?? '') === 'healthy';
    };
    for (let revision = from; revision <= to; revision += 1)
      if (![...this.#log.stateAt(KEYS.consumers, revision).values()].some(isHealthy)) return true;
    return false;
  }

  #report(problem: string, message: string): void {
    this.#deployment.findings.add(`progress-job-${problem}`, message);
  }
}
