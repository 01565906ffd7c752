/**
 * The workload of a queue with bad jobs and bad consumers. Jobs arrive during the faults, and again when the cluster is
 * healthy. Every healthy job must complete, and only the bad jobs may become dead letters.
 */
import type { Job } from '../../../../client/index.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { between, chance, pick, pickSome } from '../workload/draw.ts';
import type { MakeWorkload, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import { BadJobChecks, BROKEN_HOST, type JobKind, type Role } from './bad-job-checks.ts';
import { Deployment, type Pod, sleep } from './deployment.ts';
import { isExpected, numbers } from './recipe-process.ts';

const HAZARDS = ['poison job', 'broken consumer', 'hung handler', 'two schemas', 'reruns'] as const;
export type Hazard = (typeof HAZARDS)[number];

export function drawHazards(seed: number): readonly Hazard[] {
  const random = streamOf(seed, 'queue hazards');
  return pickSome(random, HAZARDS, pick(random, [1, 1, 2, HAZARDS.length]));
}

const PROCESS = { ttl: 2_000, attempts: 3, backoff: 100 } as const;
const JOB_TIMEOUT_MS = 2_000;
const QUIET_JOBS = 8;
const LEVEL_MS_MAX = 3_000;
/** A poison job costs one lease TTL for each of its ten consumers. */
const DRAIN_MS = 90_000;

export const makeBadJobWorkload: MakeWorkload = (plan, deps) => new BadJobWorkload(drawHazards(plan.seed), deps);

class BadJobWorkload implements Workload {
  readonly drainMs = 2 * DRAIN_MS;
  readonly #hazards: readonly Hazard[];
  readonly #deps: WorkloadDeps;
  readonly #deployment: Deployment;
  readonly #checks: BadJobChecks;
  /** The kinds of the next jobs. During the faults, more jobs of random kinds follow. */
  readonly #planned: JobKind[] = [];
  #isQuiet = false;

  constructor(hazards: readonly Hazard[], deps: WorkloadDeps) {
    this.#hazards = hazards;
    this.#deps = deps;
    this.#deployment = new Deployment(deps);
    this.#checks = new BadJobChecks(deps, this.#deployment, pick(deps.random, [0, 600_000]));
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#deployment.counts;
  }

  start(): void {
    const roles: Role[] = ['healthy'];
    if (this.#hazards.includes('broken consumer')) roles.push('broken');
    if (this.#hazards.includes('two schemas')) roles.push('old schema');
    if (chance(this.#deps.random, 40)) roles.push('healthy');
    for (const role of roles) void this.#deployment.start((pod) => this.#consume(pod, role));
    if (this.#hazards.includes('poison job')) this.#planned.push('plain', 'plain', 'poison');
    void this.#deployment.start((pod) => this.#produce(pod));
    void this.#restartPods();
  }

  quiet(): void {
    this.#isQuiet = true;
  }

  async proveLive(): Promise<void> {
    await this.#deployment.recover();
    await this.#drain();
    this.#checks.isClusterHealthy = true;
    for (let count = 0; count < QUIET_JOBS; count += 1) this.#planned.push(this.#drawKind());
    await this.#drain();
    await this.#deployment.stopAll();
  }

  async judge(): ReturnType<Workload['judge']> {
    this.#checks.judge();
    return this.#deployment.findings.all;
  }

  /** Waits until the queue has only dead letters, and exactly the consumers that are running. */
  #drain(): Promise<void> {
    const startedAt = this.#deps.clock.now();
    return this.#deployment.expectWithin(DRAIN_MS, 'progress-job-stuck', () => {
      // A member that never returns can keep the cluster below the feature level of queues.
      if (this.#deployment.unsupportedAt > startedAt + LEVEL_MS_MAX && this.#checks.isQueueUnused) return undefined;
      return this.#planned.length > 0 ? 'the producer cannot add its jobs' : this.#checks.unsettled();
    });
  }

  #drawKind(): JobKind {
    const { random } = this.#deps;
    if (this.#hazards.includes('hung handler') && chance(random, 15)) return 'hangs once';
    if (this.#hazards.includes('reruns') && chance(random, 50)) return 'rerun';
    return this.#hazards.includes('two schemas') && chance(random, 50) ? 'new schema' : 'plain';
  }

  async #restartPods(): Promise<void> {
    const { clock, random } = this.#deps;
    const pauseMsMax = pick(random, [8_000, 60_000]);
    for (;;) {
      await sleep(clock, random.below(pauseMsMax));
      if (this.#isQuiet) return;
      const pods = [...this.#deployment.pods.keys()];
      if (pods.length > 0) this.#deployment.restart(pick(random, pods), chance(random, 50));
    }
  }

  async #produce(pod: Pod): Promise<void> {
    const { client, random } = pod.args;
    const queue = client.queue('q', { value: numbers });
    for (; !pod.isEnding; await pod.sleep(random.below(this.#planned.length > 0 ? 300 : 1_500))) {
      const planned = this.#planned[0];
      if (planned === undefined && this.#isQuiet) continue;
      const kind = planned ?? this.#drawKind();
      const options = kind === 'rerun' ? { id: 'document', rerun: true } : { delay: pick(random, [0, 0, 700]) };
      await queue.add(this.#checks.begin(kind, options.delay ?? 0), options).catch((error: unknown) => {
        if (!isExpected(error)) throw error;
      });
      if (planned !== undefined) this.#planned.shift();
    }
  }

  async #consume(pod: Pod, role: Role): Promise<void> {
    const { client, process, random } = pod.args;
    const checks = this.#checks;
    checks.roles.set(process.name, role);
    // Producers get the new schema before the consumers do.
    if (role === 'healthy' && this.#hazards.join() === 'two schemas' && checks.schemaTimeout > 0)
      await pod.sleep(4_000);
    const validate = (value: unknown): { value: number } | { issues: { message: string }[] } =>
      role === 'old schema' && checks.jobs[Number(value)]?.kind === 'new schema'
        ? { issues: [{ message: 'unknown field' }] }
        : { value: Number(value) };
    const queue = client.queue('q', { value: { '~standard': { ...numbers['~standard'], validate } } });
    return queue.process((job) => this.#run(pod, role, job), {
      ...PROCESS,
      schemaTimeout: checks.schemaTimeout,
      concurrency: between(random, 2, 4),
      ...(this.#hazards.includes('hung handler') && { jobTimeout: JOB_TIMEOUT_MS }),
    });
  }

  async #run(pod: Pod, role: Role, job: Job<number>): Promise<void> {
    const { process, random, tally } = pod.args;
    const record = this.#checks.started(job);
    if (role === 'broken') {
      record.brokenProcesses.add(process.name);
      throw new Error(BROKEN_HOST);
    }
    if (record.kind === 'hangs once' && record.hung === undefined) {
      record.hung = job;
      tally.add('progress handlers hung');
      await new Promise(() => undefined);
    }
    // The poison job crashes the process before any job that started with it has ended.
    await pod.sleep(record.kind === 'poison' ? 50 : between(random, 300, 700));
    if (record.kind === 'poison') {
      this.#deployment.restart(pod, true);
      await pod.end(true);
      await new Promise(() => undefined);
    }
    if (!job.signal.aborted) record.isCompleted = true;
  }
}
