/**
 * Tracks the outcome of the jobs that `node-cron` runs. `node-cron` reports when a job ends, but not whether it threw.
 * The error appears only in the job's context, and in a logger call that does not identify the job.
 */
import type { CronRun } from './run.ts';

/** The fields that Quorate uses of the context that `node-cron` passes to a job. */
export interface TaskContext {
  /** The scheduled time of the run. */
  readonly date: Date;
  /** `node-cron` sets an `error` property on this object when the job throws. */
  readonly execution?: object;
}

interface Started {
  readonly run: CronRun;
  readonly ended: PromiseWithResolvers<void>;
  /** The `execution` of the job's TaskContext. Undefined until the job passes that context to `runOf`. */
  execution: object | undefined;
  /**
   * An error that `node-cron` logged without naming a job. It is assumed to come from this job, because this job had
   * not called `runOf`: only jobs that call it report their errors through `execution`.
   */
  thrown: { readonly error: unknown } | undefined;
}

export class StartedJobs {
  readonly #bySlot = new Map<number, Started>();
  readonly #onOther: (error: unknown) => void;

  /** `onOther` receives a logged error that was attributed to a job, if it turns out that the job did not throw it. */
  constructor(onOther: (error: unknown) => void) {
    this.#onOther = onOther;
  }

  /** Tracks a cron run. The returned promise resolves when its job function succeeds, and rejects when it throws. */
  start(run: CronRun): Promise<void> {
    const ended = Promise.withResolvers<void>();
    this.#bySlot.set(run.scheduledAt.getTime(), { run, ended, execution: undefined, thrown: undefined });
    return ended.promise;
  }

  /** Returns this instance's run for a job's context, if any. Keeps `execution` to learn whether the job throws. */
  runOf({ date, execution }: TaskContext): CronRun | undefined {
    const started = this.#bySlot.get(date.getTime());
    if (started !== undefined) started.execution = execution;
    return started?.run;
  }

  /**
   * Returns whether a logged error is attributed to a running job. It may instead come from a task's event listener.
   * `slot` identifies the job in whose async context the error was logged, if that is known.
   */
  hasThrown(error: unknown, slot?: number): boolean {
    const all = [...this.#bySlot.values()];
    if (all.some((started) => findFailure(started)?.error === error)) return true;
    const current = slot === undefined ? undefined : this.#bySlot.get(slot);
    const candidates = current === undefined ? all : [current];
    const unknown = candidates.find(({ execution, thrown }) => execution === undefined && thrown === undefined);
    if (unknown !== undefined) unknown.thrown = { error };
    return unknown !== undefined;
  }

  isRunning(slot: number): boolean {
    return this.#bySlot.has(slot);
  }

  complete(slot: number): void {
    const started = this.#bySlot.get(slot);
    if (started === undefined) return;
    this.#bySlot.delete(slot);
    if (started.execution !== undefined && started.thrown !== undefined) this.#onOther(started.thrown.error);
    const failure = findFailure(started);
    if (failure === undefined) started.ended.resolve();
    else started.ended.reject(failure.error as Error);
  }
}

function findFailure({ execution, thrown }: Started): { readonly error?: unknown } | undefined {
  if (execution === undefined) return thrown;
  return 'error' in execution ? execution : undefined;
}
