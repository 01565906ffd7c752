/**
 * Runs plans in a pool of worker processes. A worker that dies or hangs fails only its current plan, and is replaced.
 */
import type { Plan } from '../plan/plan-types.ts';
import type { SourceEdits } from './bundle.ts';
import { WorkerProcess, type WorkerProgram, workerProgram } from './worker-process.ts';
import type { SeedResult } from './seed-result.ts';

export interface RunManyJob {
  readonly plans: Iterable<Plan>;
  readonly workers: number;
  /** Called for each result, in completion order. Return false to stop and discard the runs in progress. */
  readonly onResult: (result: SeedResult) => boolean;
  readonly program: WorkerProgram;
  /** CPU time limit for one plan. Default: SEED_MS_MAX. */
  readonly seedMsMax?: number;
}

/** A worker that spends this much CPU time on one plan is considered hung. */
export const SEED_MS_MAX = 120_000;
/** A worker is replaced after this many runs, so that memory leaks cannot accumulate. */
const RUNS_PER_PROCESS_MAX = 500;

/** Returns the worker program that runs the simulator, on the current sources with `edits` applied. */
export function simulatorProgram(edits?: SourceEdits): Promise<WorkerProgram> {
  return workerProgram(new URL('run-many-worker.ts', import.meta.url), edits);
}

/** Runs all plans. Rejects with WorkerStartError if the worker program cannot be loaded. */
export async function runMany(job: RunManyJob): Promise<void> {
  const pool = new WorkerPool(job);
  await Promise.all(Array.from({ length: job.workers }, () => pool.run()));
}

class WorkerPool {
  readonly #job: RunManyJob;
  readonly #plans: Iterator<Plan>;
  readonly #processes = new Set<WorkerProcess>();
  #isStopped = false;

  constructor(job: RunManyJob) {
    this.#job = job;
    this.#plans = job.plans[Symbol.iterator]();
  }

  /** Runs plans in one worker process at a time, replacing it when needed, until no plans are left. */
  async run(): Promise<void> {
    for (let plan = this.#nextPlan(); plan !== undefined;) {
      const process = new WorkerProcess(this.#job.program);
      this.#processes.add(process);
      try {
        await process.ready();
        plan = await this.#runOn(process, plan);
      } catch (error) {
        // The error comes from #stop, which killed this process.
        if (this.#isStopped) return;
        this.#stop();
        throw error;
      } finally {
        this.#processes.delete(process);
        await process.end();
      }
    }
  }

  /** Runs plans until the process must be replaced. Returns the next plan to run, if any. */
  async #runOn(process: WorkerProcess, first: Plan): Promise<Plan | undefined> {
    const { onResult, seedMsMax = SEED_MS_MAX } = this.#job;
    let plan: Plan | undefined = first;
    for (let runs = 0; plan !== undefined && runs < RUNS_PER_PROCESS_MAX && process.isRunning; runs += 1) {
      const result = await process.run(plan, seedMsMax);
      if (this.#isStopped) return undefined;
      if (!onResult(result)) this.#stop();
      plan = this.#nextPlan();
    }
    return plan;
  }

  #nextPlan(): Plan | undefined {
    if (this.#isStopped) return undefined;
    const next = this.#plans.next();
    return next.done === true ? undefined : next.value;
  }

  #stop(): void {
    this.#isStopped = true;
    for (const process of this.#processes) void process.end();
  }
}
