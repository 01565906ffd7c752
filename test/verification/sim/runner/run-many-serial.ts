/**
 * Runs plans one at a time in a worker process, for callers such as the minimizer that choose each plan from the last
 * result.
 */
import type { Plan } from '../plan/plan-types.ts';
import { SEED_MS_MAX } from './run-many.ts';
import { WorkerProcess, type WorkerProgram } from './worker-process.ts';
import type { SeedResult } from './seed-result.ts';

export class SerialRuns {
  readonly #program: WorkerProgram;
  #process: WorkerProcess | undefined;

  constructor(program: WorkerProgram) {
    this.#program = program;
  }

  /** Runs one plan. Rejects only with WorkerStartError. */
  async run(plan: Plan, seedMsMax: number = SEED_MS_MAX): Promise<SeedResult> {
    if (this.#process?.isRunning !== true) {
      this.#process = new WorkerProcess(this.#program);
      await this.#process.ready();
    }
    return this.#process.run(plan, seedMsMax);
  }

  async end(): Promise<void> {
    await this.#process?.end();
  }
}
