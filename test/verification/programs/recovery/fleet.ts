/** The processes of a program, the record of their jobs, and the checks at the start of a job. */
import type { Client, Job, Queue } from '../../../../client/index.ts';
import type { TestCluster, TestProcess } from '../../../../testing/index.ts';
import type { Product } from '../product.ts';
import { type Finding, OwnError } from '../world.ts';
import { type Canary, type DependencyDown, placesOf, type Plan } from './plan.ts';

export const FLEET_RULE = '* * * * *';
/** How long a job without a group may wait for its first attempt while the fleet has a free place. */
const WAIT_MS_MAX = 20_000;

/** The value of a job. Only a `short` job uses the dependency. */
export interface Task {
  readonly kind: 'short' | 'long' | 'probe';
  readonly ms: number;
  readonly ignoresSignal?: boolean;
}

export const SHORT: Task = { kind: 'short', ms: 50 };

export interface JobRecord {
  readonly id: string;
  readonly task: Task;
  readonly group: string | undefined;
  /** Undefined for the job of a schedule. */
  readonly addedAt: number | undefined;
  /** The times at which the dependency has failed the job. */
  readonly errors: number[];
  hasStarted?: boolean;
  finishedAt?: number;
}

/** An attempt whose function runs, and whose signal has not aborted. */
interface Attempt {
  readonly job: JobRecord;
  readonly process: string;
}

export function queueOf(client: Client): Queue<Task> {
  return client.queue<Task>('work');
}

export class Fleet {
  readonly findings: Finding[] = [];
  /** The added jobs are in the order of `add`. */
  readonly jobs = new Map<string, JobRecord>();
  readonly attempts = new Set<Attempt>();
  /** The due times of the cron runs. */
  readonly cronRuns: Date[] = [];
  callbacks = 0;
  dependencyDown: DependencyDown | undefined;
  /** Until this time, an outage or the limit of a canary can explain a wait. */
  mayWaitUntil = 0;
  readonly plan: Plan;
  readonly cluster: TestCluster;
  readonly #product: Product;
  readonly #connected = new Map<string, { readonly client: Client; readonly process: TestProcess }>();

  constructor(product: Product, plan: Plan, cluster: TestCluster) {
    this.#product = product;
    this.plan = plan;
    this.cluster = cluster;
  }

  start(name: string, canary?: Canary): void {
    const { concurrency, attempts } = this.plan.options;
    const { globalConcurrency } = canary ?? this.plan.options;
    const options = {
      ...(concurrency !== undefined && { concurrency }),
      ...(attempts !== undefined && { attempts }),
      ...(globalConcurrency !== undefined && { globalConcurrency }),
    };
    this.cluster.spawn(name, (client, process) => {
      this.#connected.set(name, { client, process });
      const spec = { rule: canary?.rule ?? FLEET_RULE, timezone: 'UTC' };
      return Promise.all([
        queueOf(client).process((job) => this.#run(job, process), options),
        client.cron('tick', spec, ({ scheduledAt }) => void this.cronRuns.push(scheduledAt)),
      ]).catch((error: unknown) => {
        if (this.#connected.has(name)) this.report('service-ends', `${String(error)} in ${name}`);
      });
    });
  }

  /** Closes the client of a process, which then exits. */
  stop(name: string, timeout: number): void {
    const { client, process } = this.#connected.get(name) ?? {};
    if (client === undefined || process === undefined) return this.kill(name);
    this.#connected.delete(name);
    this.cluster.note(`${name} closes`);
    void process.run(() => client.close({ timeout })).then(() => this.kill(name));
  }

  kill(name: string): void {
    this.#connected.delete(name);
    this.cluster.kill(name);
    for (const attempt of this.attempts) if (attempt.process === name) this.attempts.delete(attempt);
  }

  /** Records the first violation of each check. */
  report(check: string, detail: string): void {
    if (this.findings.some((finding) => finding.check === check)) return;
    this.findings.push({ check, service: undefined, detail });
    this.cluster.note(`VIOLATION ${check} ${detail}`);
  }

  async #run({ id, value: task, group, signal }: Job<Task>, process: TestProcess): Promise<void> {
    const job = this.jobs.getOrInsert(id, { id, task, group, addedAt: undefined, errors: [] });
    const attempt = { job, process: process.name };
    this.cluster.note(`${process.name} starts ${id}`);
    this.#checkStart(attempt);
    this.callbacks += 1;
    job.hasStarted = true;
    this.attempts.add(attempt);
    signal.addEventListener('abort', () => this.attempts.delete(attempt));
    try {
      await process.sleep(task.ms, task.ignoresSignal ? undefined : signal);
    } finally {
      this.attempts.delete(attempt);
    }
    if (task.kind === 'short' && this.dependencyDown !== undefined) {
      const { retryAfter } = this.dependencyDown;
      job.errors.push(this.cluster.now);
      throw retryAfter === undefined ? new OwnError() : new this.#product.RetryAfterError(retryAfter);
    }
    job.finishedAt = this.cluster.now;
  }

  #checkStart({ job, process }: Attempt): void {
    const { plan, cluster } = this;
    const report = (check: string, detail: string): void => this.report(check, `${job.id} in ${process} ${detail}`);
    if (this.attempts.size >= (plan.options.globalConcurrency ?? Infinity))
      report('exceeds-limit', `beside ${this.attempts.size} jobs`);
    if (job.addedAt === undefined) return;
    const jobs = [...this.jobs.values()];
    if (job.group !== undefined) {
      const first = jobs.find(({ group, finishedAt }) => group === job.group && finishedAt === undefined);
      if (first && jobs.indexOf(first) < jobs.indexOf(job)) report('overtakes-in-group', `before ${first.id}`);
      return;
    }
    const hasFreePlace = jobs.filter(({ task }) => task.kind !== 'short').length < placesOf(plan);
    const waitedMs = cluster.now - Math.max(job.addedAt, this.mayWaitUntil);
    if (!job.hasStarted && hasFreePlace && waitedMs > WAIT_MS_MAX) report('queue-stalls', `after ${waitedMs} ms`);
  }
}
