/** The parent's handle on one worker process. */
import { type ChildProcess, spawn } from 'node:child_process';
import { bundle, type SourceEdits } from './bundle.ts';
import { failedRun } from './failed-run.ts';
import type { Plan } from '../plan/plan-types.ts';
import { cpuTimeMs } from './cpu-time.ts';
import type { SeedResult } from './seed-result.ts';

export interface WorkerProgram {
  /** The bundle of a module that calls `serveRuns`. */
  readonly script: string;
  /** Environment variables in addition to those of this process. */
  readonly env?: NodeJS.ProcessEnv;
}

/** A message from the parent to a worker. */
export interface RunRequest {
  readonly plan: Plan;
}

/** A message from a worker to the parent: `ready` once after loading, then one result per request. */
export type WorkerMessage = { readonly kind: 'ready' } | { readonly kind: 'result'; readonly result: SeedResult };

export class WorkerStartError extends Error {
  override readonly name = 'WorkerStartError';
}

/** Bundles a module that calls `serveRuns`. Rejects with WorkerStartError if it does not compile. */
export async function workerProgram(entry: URL, edits?: SourceEdits): Promise<WorkerProgram> {
  try {
    return { script: await bundle(entry, edits) };
  } catch (error) {
    throw new WorkerStartError(`the worker does not compile: ${String(error)}`, { cause: error });
  }
}

/** Each core has its own worker, so these V8 flags minimize the CPU time of all threads instead of pauses. */
const V8_FLAGS = ['--max-semi-space-size=32', '--single-threaded-gc'];
const START_MS_MAX = 60_000;
const DEADLINE_POLL_MS = 1_000;
/** On a busy machine, a worker may take up to this many times its CPU time limit in real time. */
const STARVED_FACTOR = 10;
/** How much of the end of a worker's stderr is kept for error messages. */
const STDERR_CHARS_MAX = 4_000;

type WorkerEvent =
  | { readonly kind: 'message'; readonly message: WorkerMessage }
  | { readonly kind: 'ended'; readonly how: string }
  | { readonly kind: 'late' };

export class WorkerProcess {
  readonly #child: ChildProcess;
  readonly #closed = Promise.withResolvers<void>();
  #waiting: PromiseWithResolvers<WorkerEvent> | undefined;
  /** An event that arrived before `#next` was called. */
  #early: WorkerEvent | undefined;
  #stderr = '';
  #isRunning = true;

  constructor({ script, env }: WorkerProgram) {
    // The SDK's warnings about lost leases would push the cause of a crash out of the kept part of stderr.
    this.#child = spawn(process.execPath, [...V8_FLAGS, '--no-warnings', '-'], {
      env: { ...process.env, ...env },
      stdio: ['pipe', 'ignore', 'pipe', 'ipc'],
    });
    // If the worker ends before it has read its script, the `close` event reports that.
    this.#child.stdin?.on('error', () => undefined).end(script);
    this.#child.stderr?.on('data', (chunk: Buffer) => {
      this.#stderr = (this.#stderr + chunk.toString()).slice(-STDERR_CHARS_MAX);
    });
    this.#child.on('message', (message) => this.#emit({ kind: 'message', message: message as WorkerMessage }));
    this.#child.on('error', (error) => this.#ended(String(error)));
    this.#child.on('close', (code, signal) => this.#ended(signal === null ? `exit code ${code}` : `${signal}`));
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Waits until the worker has loaded. Rejects with WorkerStartError if it exits or times out first. */
  async ready(): Promise<void> {
    const first = await this.#next(START_MS_MAX);
    if (first.kind === 'message') return;
    throw new WorkerStartError(`the worker did not start: ${this.#described(first, START_MS_MAX)}`);
  }

  /** Runs one plan and never rejects. If the worker dies or hangs, it is killed and the result has a violation. */
  async run(plan: Plan, msMax: number): Promise<SeedResult> {
    const request: RunRequest = { plan };
    this.#child.send(request, () => undefined);
    const event = await this.#next(msMax);
    if (event.kind === 'message' && event.message.kind === 'result') return event.message.result;
    await this.end();
    const checker = event.kind === 'late' ? 'time limit' : 'process';
    return failedRun(plan, checker, this.#described(event, msMax));
  }

  /** Kills the worker and resolves when it has exited. Safe to call more than once. */
  end(): Promise<void> {
    if (this.#isRunning) this.#child.kill('SIGKILL');
    return this.#closed.promise;
  }

  #next(msMax: number): Promise<WorkerEvent> {
    const early = this.#early;
    this.#early = undefined;
    if (early !== undefined) return Promise.resolve(early);
    if (!this.#isRunning) return Promise.resolve({ kind: 'ended', how: 'gone already' });
    const waiting = Promise.withResolvers<WorkerEvent>();
    this.#waiting = waiting;
    const isLate = this.#deadline(msMax);
    const timer = setInterval(
      () => {
        if (isLate()) this.#emit({ kind: 'late' });
      },
      Math.min(DEADLINE_POLL_MS, msMax / 4),
    );
    void waiting.promise.then(() => clearInterval(timer));
    return waiting.promise;
  }

  /**
   * Returns a function that is true once the worker has used `msMax` of CPU time. A blocked worker uses no CPU, so
   * there is a real-time limit too.
   */
  #deadline(msMax: number): () => boolean {
    const { pid = 0 } = this.#child;
    const startedAt = performance.now();
    const usedBefore = cpuTimeMs(pid) ?? 0;
    return () => {
      const realMs = performance.now() - startedAt;
      const usedMs = (cpuTimeMs(pid) ?? usedBefore + realMs) - usedBefore;
      return usedMs >= msMax || realMs >= STARVED_FACTOR * msMax;
    };
  }

  #emit(event: WorkerEvent): void {
    if (this.#waiting === undefined) {
      this.#early = event;
      return;
    }
    this.#waiting.resolve(event);
    this.#waiting = undefined;
  }

  #ended(how: string): void {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.#emit({ kind: 'ended', how });
    this.#closed.resolve();
  }

  #described(event: WorkerEvent, msMax: number): string {
    const stderr = this.#stderr.trim() === '' ? '' : `\n${this.#stderr.trim()}`;
    switch (event.kind) {
      case 'late':
        return `no result after ${msMax / 1000} s of CPU time or ${STARVED_FACTOR} times that in real time${stderr}`;
      case 'ended':
        return `the process ended: ${event.how}${stderr}`;
      case 'message':
        return `an unexpected message: ${event.message.kind}`;
    }
  }
}
