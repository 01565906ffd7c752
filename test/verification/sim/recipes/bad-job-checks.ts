/** Checks the progress of a queue against the committed log: which jobs completed, and why the others did not. */
import type { Job } from '../../../../client/index.js';
import { decodeConsumer, queueKeys, tryDecodeJob } from '../../../../client/recipes/queue/records.js';
import type { WorkloadDeps } from '../world/workload-deps.js';
import type { Deployment } from './deployment.js';
import { WorkChecks } from './work-checks.js';

export type JobKind = 'plain' | 'poison' | 'hangs once' | 'new schema';
export type Role = 'healthy' | 'broken' | 'old schema';

export interface JobRecord {
  readonly kind: JobKind;
  /** For a job that was added to a healthy cluster, the true time at which its delay ends. */
  readonly dueAt: number | undefined;
  isCompleted: boolean;
  /** The attempt whose handler never returns. */
  hung?: Job<number>;
}

/** The error of a consumer that fails every job. */
export const BROKEN_HOST = 'this host is broken';
/** How early a delayed job may start: clocks drift, and a client's estimate of the time lags by a response time. */
const EARLY_MS_MAX = 400;
const KEYS = queueKeys('q');

export class BadJobChecks {
  readonly jobs: JobRecord[] = [];
  /** The role of each consumer, by the name of its process. */
  readonly roles = new Map<string, Role>();
  /** Set when the faults have ended, and all consumers have recovered. */
  isClusterHealthy = false;
  readonly #deps: WorkloadDeps;
  readonly #deployment: Deployment;
  readonly #log: WorkChecks;

  constructor(deps: WorkloadDeps, deployment: Deployment) {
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
    return this.jobs.push({ kind, dueAt, isCompleted: false }) - 1;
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
    const writes = this.#log.eventsOf(KEYS.prefix).flatMap(({ kv, revision }) => {
      const job = tryDecodeJob(Buffer.from(kv.value, 'latin1'));
      return job === undefined ? [] : [{ ...job, key: kv.key, revision: revision.main }];
    });
    for (const [number, { kind, dueAt, isCompleted, hung }] of this.jobs.entries()) {
      const own = writes.filter(({ payload }) => Number(payload.toString()) === number);
      const last = own.at(-1);
      if (last === undefined) continue;
      if (dueAt !== undefined && hung?.signal.aborted === false)
        this.#report('signal', `the hung attempt of job ${number} was not aborted`);
      if (!last.key.startsWith(KEYS.dead)) {
        if (isCompleted) tally.add(`progress job completed: ${kind}`);
        else this.#report('lost', `job ${number} (${kind}) never completed`);
      } else if (kind === 'poison') tally.add('progress poison jobs dead');
      else if (
        dueAt === undefined &&
        last.error === BROKEN_HOST &&
        this.#lackedConsumer(own[0]?.revision ?? 0, last.revision)
      )
        tally.add('progress jobs dead without a healthy consumer');
      // This job has failed on a healthy consumer too, and a broken consumer may use all its other attempts.
      else if (hung !== undefined && [...this.roles.values()].includes('broken')) tally.add('progress hung jobs dead');
      else this.#report('dead', `job ${number} (${kind}) is a dead letter: ${last.error}`);
    }
  }

  /** Returns whether the queue had no healthy consumer at some revision in the range. */
  #lackedConsumer(from: number, to: number): boolean {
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
