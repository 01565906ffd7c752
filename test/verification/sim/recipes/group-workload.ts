/**
 * The workload of a queue with groups and a limit. Bursts of short jobs make the consumers claim ahead. Some jobs fail, are
 * delayed or are reruns, and an operator cancels and releases jobs, and retries or deletes the dead letters.
 */
import { type Job, put, type Queue } from '../../../../client/index.ts';
import { groupedRerunOp } from '../../../client/recipes/queue/grouped-rerun.ts';
import { drawGroupScenario, type GroupScenario } from '../plan/draw-queue-groups.ts';
import type { Plan } from '../plan/plan-types.ts';
import { chance, pick } from '../workload/draw.ts';
import type { Workload, WorkloadDeps } from '../world/workload-deps.ts';
import { Deployment, type Pod, sleep } from './deployment.ts';
import { type GroupJob, GroupJobs } from './group-jobs.ts';
import { GroupLogChecks, QUEUE_PREFIX } from './group-log-checks.ts';
import { isExpected, numbers } from './recipe-process.ts';
import { WorkChecks } from './work-checks.ts';

const PROCESS = { ttl: 2_000, attempts: 2, backoff: 50 } as const;
const CALL = { timeout: 3_000 } as const;
const TRAITS = ['fails once', 'dies', 'delayed', 'rerun', 'rerun that dies', 'slow'] as const;
const BURSTS = [1, 3, 10, 40] as const;
/** Bounds the CPU time of a run. */
const JOBS_MAX = 100;
const WARM_UP_MS_MAX = 5_000;
const DRAIN_MS = 60_000;
/** The keys that an empty queue may have. */
const LASTING_KEY = /^queue\/q\/(depth$|limit$|limit\/raise$|consumers\/|idle\/)/;

export class GroupWorkload implements Workload {
  readonly drainMs = 2 * DRAIN_MS;
  readonly #plan: Plan;
  readonly #deps: WorkloadDeps;
  readonly #scenario: GroupScenario;
  readonly #deployment: Deployment;
  readonly #jobs: GroupJobs;
  readonly #log: WorkChecks;
  #isQuiet = false;

  constructor(plan: Plan, deps: WorkloadDeps) {
    this.#plan = plan;
    this.#deps = deps;
    this.#scenario = drawGroupScenario(plan.seed);
    this.#deployment = new Deployment(deps);
    this.#jobs = new GroupJobs(this.#deployment.findings, this.#scenario);
    this.#log = new WorkChecks(deps, this.#deployment.findings);
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#deployment.counts;
  }

  /** The fault phase is short, so it starts only when the queue works. */
  async run(): Promise<void> {
    const { clock } = this.#deps;
    for (let count = 0; count < (this.#plan.recipeClients ?? 0); count += 1)
      void this.#deployment.start((pod) => this.#serve(pod));
    void this.#deployment.start((pod) => this.#operate(pod));
    const deadline = clock.now() + WARM_UP_MS_MAX;
    while (!this.#hasGroups && clock.now() < deadline) await sleep(clock, 50);
  }

  start(): void {
    void this.#restartPods();
  }

  quiet(): void {
    this.#isQuiet = true;
  }

  async proveLive(): Promise<void> {
    await this.#deployment.recover();
    await this.#deployment.expectWithin(DRAIN_MS, 'group-stuck', () => {
      const left = [...this.#log.stateAt(QUEUE_PREFIX).keys()].filter((key) => !LASTING_KEY.test(key));
      return left.length === 0 || this.#lacksLevel ? undefined : `the queue still has ${left.join()}`;
    });
    await this.#deployment.stopAll();
  }

  async judge(): ReturnType<Workload['judge']> {
    const { findings, tally } = this.#deployment;
    if (!this.#hasGroups) tally.add('group runs without a group');
    new GroupLogChecks(this.#jobs, this.#scenario, findings, tally).judge(this.#log.eventsOf(QUEUE_PREFIX));
    for (const { kv } of this.#log.eventsOf('done/'))
      if (kv.version > 1) findings.add('group-twice', `the transaction that acknowledges ${kv.key} ran twice`);
    return findings.all;
  }

  get #hasGroups(): boolean {
    return this.#log.eventsOf(`${QUEUE_PREFIX}heads/`).length > 0;
  }

  /** A member that never returns can keep the cluster below the feature level that a consumer with a limit needs. */
  get #lacksLevel(): boolean {
    const needsLimit = this.#scenario.limits.some((limit) => limit < Infinity);
    return needsLimit && !this.#hasGroups && this.#log.eventsOf(`${QUEUE_PREFIX}limit`).length === 0;
  }

  async #restartPods(): Promise<void> {
    const { clock, random } = this.#deps;
    const pauseMsMax = pick(random, [2_000, 8_000]);
    for (;;) {
      await sleep(clock, random.below(pauseMsMax));
      if (this.#isQuiet) return;
      const pods = [...this.#deployment.pods.keys()];
      if (pods.length > 0) this.#deployment.restart(pick(random, pods), chance(random, 50));
    }
  }

  /** Runs a consumer, and a producer beside it. */
  async #serve(pod: Pod): Promise<void> {
    const { client, random } = pod.args;
    const { limits, skipDeadLetters } = this.#scenario;
    const queue = client.queue('q', { value: numbers });
    const concurrency = pick(random, [1, 2, 4]);
    const globalConcurrency = pick(random, limits);
    // The deployment calls this method again after UNSUPPORTED.
    if (pod.onEnd.length === 0) {
      pod.onEnd.push(() => this.#jobs.forget(pod));
      void this.#produce(pod, queue);
    }
    const run = (job: Job<number>): Promise<void> =>
      this.#jobs.run(pod, concurrency, job, (record) => this.#work(pod, job, record));
    await queue.process(run, {
      ...PROCESS,
      concurrency,
      skipDeadLetters,
      ...(globalConcurrency < Infinity && { globalConcurrency }),
    });
  }

  async #produce(pod: Pod, queue: Queue<unknown, number>): Promise<void> {
    const { client, random } = pod.args;
    const add = async (job: GroupJob): Promise<void> => {
      const { id, group, delay, rerun } = job;
      if (rerun && group !== undefined) {
        await client
          .txn()
          .then(groupedRerunOp('q', id, group, job.number))
          .commit(CALL);
        job.isAdded = true;
        return;
      }
      const options = { ...CALL, id, ...(rerun ? { rerun } : { delay }), ...(group !== undefined && { group }) };
      job.isAdded = (await queue.add(job.number, options)).added;
    };
    for (; !pod.isEnding && !this.#isQuiet; await pod.sleep(random.below(1_200))) {
      const count = this.#jobs.all.length < JOBS_MAX ? pick(random, BURSTS) : 1;
      await Promise.all(Array.from({ length: count }, () => add(this.#drawJob(pod)).catch(this.#expect)));
    }
  }

  #drawJob({ args: { random, process } }: Pod): GroupJob {
    const trait = chance(random, this.#scenario.unusualPercent) ? pick(random, TRAITS) : 'plain';
    const group = chance(random, 15) ? undefined : `tenant/${random.below(this.#scenario.groups)}`;
    const rerun = trait === 'rerun' || trait === 'rerun that dies';
    // A rerun can belong to another group than the job with its ID.
    const rerunId = chance(random, 25) ? 'document' : `document-${group?.replace('/', '-')}`;
    const dies = trait === 'dies' || trait === 'rerun that dies';
    return this.#jobs.create({
      id: rerun ? rerunId : `job-${this.#jobs.all.length}`,
      group,
      delay: trait === 'delayed' ? 1 + random.below(500) : 0,
      rerun,
      producer: process.name,
      durationMs: trait === 'slow' ? random.below(400) : 0,
      failuresLeft: dies ? PROCESS.attempts : Number(trait === 'fails once'),
    });
  }

  async #work(pod: Pod, job: Job<number>, record: GroupJob): Promise<void> {
    const { client, random, tally } = pod.args;
    if (record.durationMs > 0) await pod.sleep(record.durationMs);
    if (job.signal.aborted) return;
    if (record.failuresLeft > 0) {
      record.failuresLeft -= 1;
      throw new Error('failed');
    }
    record.succeededTokens.add(job.token);
    tally.add('group jobs completed');
    if (record.durationMs === 0 || chance(random, 50)) return;
    const effect = put(`done/${record.number}`, '');
    await client.txn().then(effect, job.ackOp()).commit(CALL).catch(this.#expect);
  }

  async #operate(pod: Pod): Promise<void> {
    const { client, random } = pod.args;
    const queue = client.queue('q', { value: numbers });
    for (; !pod.isEnding; await pod.sleep(random.below(600))) {
      if (!this.#isQuiet) await this.#disturb(pod, queue).catch(this.#expect);
      await this.#clearDeadLetters(pod, queue).catch(this.#expect);
    }
  }

  /** Cancels or releases a job that is in the queue, or cancels its group. */
  async #disturb({ args: { random, tally } }: Pod, queue: Queue<unknown, number>): Promise<void> {
    const keys = [...this.#log.stateAt(`${QUEUE_PREFIX}ids/job-`).keys()];
    if (keys.length === 0) return;
    const key = pick(random, keys.slice(0, pick(random, [2, keys.length])));
    const job = this.#jobs.all[Number(key.slice(key.lastIndexOf('-') + 1))] as GroupJob;
    const { id, group } = job;
    if (group !== undefined && chance(random, 10)) {
      await this.#jobs.whileCanceling(group, () => queue.cancelGroup(group, CALL));
      tally.add('groups canceled');
    } else if (chance(random, 50)) {
      job.isCanceled = true;
      if (await queue.cancel(id, CALL)) tally.add('group jobs canceled');
    } else {
      job.isReleased = true;
      if (await queue.release(id, CALL)) tally.add('group jobs released');
    }
  }

  async #clearDeadLetters({ args: { random } }: Pod, queue: Queue<unknown, number>): Promise<void> {
    for await (const { id } of queue.deadLetters(CALL)) {
      const deletes = chance(random, 40);
      if (deletes) this.#jobs.deletedLetters.add(id);
      await (deletes ? queue.deleteDeadLetter(id, CALL) : queue.retryDeadLetter(id, CALL));
    }
  }

  readonly #expect = (error: unknown): void => {
    if (!isExpected(error)) this.#deployment.findings.add('group-error', String(error));
  };
}
