/** Tracks a client's running callbacks and workers, so that `client.close` can stop them and wait for them. */
import { CallContext } from '../../api/call-context.ts';
import { canceled } from '../../calls/waiting.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import { awaitingCallSites } from './async-stack.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { PauseMonitor } from './pause-monitor.ts';
import { stopReason } from './stopping.ts';
import { StopTimeouts } from './stop-timeouts.ts';
import { UnfinishedCallbacks } from './unfinished-callbacks.ts';

/** A callback of the application, or a worker or schedule that starts such callbacks. */
export interface Task {
  /** Requests that the task finishes, because the client is closing. */
  stop?(reason: QuorateError): void;
  /** The worker or schedule that started this callback. When it ends, the callback is no longer waited for. */
  readonly parent?: Task;
  /** Whether a normal return records the work as done, as for a job. It implies `keepsClientOpen`. */
  readonly isRecorded?: boolean | undefined;
  /** The tasks of the client that runs a task with `isRecorded`. */
  recorder?: RunningTasks;
  /** Keeps the client open until the task has ended even if the task awaits `close`, so that it can store its result. */
  readonly keepsClientOpen?: boolean;
  /** Set for a callback that another library calls: its package name, and whether the current code runs inside it. */
  readonly external?: { readonly library: string; isCurrent(): boolean };
}

/** Each running callback has one frame of this name in an async stack trace. Minifiers keep property names. */
const frames = {
  async quorateCallback<Result>(work: Promise<Result>, onEnd: () => void): Promise<Result> {
    try {
      return await work;
    } finally {
      onEnd();
    }
  },
};

const context = new CallContext<Task>();
const expiredTasks = new WeakSet<Task>();

/** Returns the running callbacks of all clients that enclose the current code, outermost first. */
export function enclosingTasks(): readonly Task[] {
  return context.active;
}

/** Whether the client of `task` could still record its work as done. */
export function isRecordable(task: Task): boolean {
  return task.recorder?.isClosed === false;
}

/** Records that a timeout has taken the work of `task` while its callback was running. */
export function markExpired(task: Task | undefined): void {
  if (task !== undefined) expiredTasks.add(task);
}

export function hasExpired(task: Task): boolean {
  return expiredTasks.has(task);
}

export class RunningTasks {
  readonly unfinished = new UnfinishedCallbacks();
  readonly stopTimeouts = new StopTimeouts();
  readonly pauses = new PauseMonitor();
  readonly #running = new Set<Task>();
  readonly #externalTasks = new Set<Task>();
  /** The tasks that only start callbacks. */
  readonly #workers = new WeakSet<Task>();
  /** The tasks that have called `close`. They must not wait for each other. */
  readonly #closers = new Set<Task>();
  readonly #stopping = new AbortController();
  readonly #linked = new WeakMap<AbortSignal, AbortSignal>();
  #changed: PromiseWithResolvers<void> | undefined;
  #isClosed = false;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The number of callbacks that are running, or whose result is not stored yet. */
  get callbackCount(): number {
    return [...this.#running].filter((task) => !this.#workers.has(task)).length;
  }

  /** Aborts when the client starts closing. */
  get stopSignal(): AbortSignal {
    return this.#stopping.signal;
  }

  /**
   * Returns a signal that aborts with `stopSignal` or with the signal of a lease. All calls on the lease share it,
   * which saves a signal and two listeners per acquire.
   */
  stopSignalOr(ending: AbortSignal): AbortSignal {
    const known = this.#linked.get(ending);
    if (known !== undefined) return known;
    const either = new AbortController();
    const forgetStop = onAbort(this.stopSignal, () => either.abort(this.stopSignal.reason));
    onAbort(ending, () => {
      forgetStop();
      either.abort(ending.reason);
    });
    this.#linked.set(ending, either.signal);
    return either.signal;
  }

  /** Throws CLOSED once the client is closing. */
  assertOpen(): void {
    if (this.stopSignal.aborted) throw refusal();
  }

  /**
   * Throws, with the outcome `notApplied`, unless a callback may begin: CANCELED if `signal` has
   * aborted, and CLOSED if the client is closing and the current code is not inside a running callback.
   */
  assertMayStart(signal?: AbortSignal): void {
    if (signal?.aborted === true) throw canceled(signal);
    if (this.stopSignal.aborted && this.callers().length === 0) throw refusal();
  }

  /** Runs `wait` with a signal that also aborts when the client starts closing, unless a running callback is waiting. */
  async untilClosing<Result>(
    signal: AbortSignal | undefined,
    wait: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const callers = this.callers();
    // Every acquire passes here, so the common case creates no signal.
    if (signal === undefined && callers.length === 0) {
      try {
        return await wait(this.stopSignal);
      } catch (error) {
        throw this.stopSignal.aborted ? refusal() : error;
      }
    }
    const ending = new AbortController();
    const forgetSignal = onAbort(signal, () => ending.abort(signal?.reason));
    const forgetStop = onAbort(
      this.stopSignal,
      () => callers.some((task) => this.has(task)) || ending.abort(refusal()),
    );
    try {
      return await wait(ending.signal);
    } catch (error) {
      throw ending.signal.aborted && signal?.aborted !== true ? ending.signal.reason : error;
    } finally {
      forgetSignal();
      forgetStop();
    }
  }

  /** Tracks `task` until `supervise`, which starts the callback, has ended. Only the callback counts as a caller from `task`. */
  run<Result>(
    task: Task,
    callback: () => Promise<Result> | Result,
    supervise = (start: () => Promise<Result>): Promise<Result> => start(),
  ): Promise<Result> {
    this.#add(task);
    const work = supervise(() => context.run(task, callback));
    return frames.quorateCallback(work, () => this.remove(task));
  }

  /** Tracks a worker or schedule until `work` settles. */
  track<Result>(task: Task, work: Promise<Result>): Promise<Result> {
    if (task.external === undefined) this.#workers.add(task);
    this.#add(task);
    return work.finally(() => {
      for (const other of this.#running) if (other === task || other.parent === task) this.remove(other);
    });
  }

  has(task: Task): boolean {
    return this.#running.has(task);
  }

  /** Returns the tasks of all clients in whose async context the current code runs. */
  enclosing(): readonly Task[] {
    const external = [...this.#externalTasks].filter((task) => task.external?.isCurrent());
    return withParents([...enclosingTasks(), ...external]);
  }

  /** Returns those of `enclosing` that this client waits for. */
  callers(): readonly Task[] {
    return this.enclosing().filter((task) => this.has(task));
  }

  /** Returns those of `enclosing` that are known to await the current function. Call it after an `await`. */
  awaiting(): readonly Task[] {
    const sites = awaitingCallSites();
    const depth = sites.filter((site) => site.getFunctionName() === frames.quorateCallback.name).length;
    const innermost = enclosingTasks().toReversed().slice(0, depth);
    const isInTrace = (library: string): boolean => sites.some((site) => site.getFileName()?.includes(library));
    const external = this.enclosing().filter((task) => task.external !== undefined && isInTrace(task.external.library));
    return withParents([...innermost, ...external]);
  }

  /** Stops all current and future tasks, and resolves when all have ended. */
  stopAll(): Promise<void> {
    const reason = stopReason('the client is closing');
    this.#stopping.abort(reason);
    for (const task of this.#running) task.stop?.(reason);
    return this.#until(() => this.#running.size === 0);
  }

  /** Resolves when all tasks have ended, except `callers` and the other tasks that have called this method. */
  waitForOthers(callers: readonly Task[]): Promise<void> {
    for (const task of callers) if (this.#running.has(task)) this.#closers.add(task);
    this.#notify();
    return this.#until(() => this.#running.size === this.#closers.size);
  }

  /** Stops tracking a task. Idempotent. */
  remove(task: Task): void {
    this.#running.delete(task);
    this.#closers.delete(task);
    this.#externalTasks.delete(task);
    this.#notify();
  }

  /** Records that the client has closed. Call it once. */
  close(): void {
    this.#isClosed = true;
    this.unfinished.close();
    this.pauses.close();
  }

  async #until(isDone: () => boolean): Promise<void> {
    while (!isDone()) await (this.#changed ??= Promise.withResolvers()).promise;
  }

  #add(task: Task): void {
    this.#running.add(task);
    if (task.isRecorded === true) task.recorder = this;
    if (task.external !== undefined) this.#externalTasks.add(task);
    if (this.stopSignal.aborted) task.stop?.(this.stopSignal.reason as QuorateError);
  }

  #notify(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }
}

function withParents(tasks: readonly Task[]): readonly Task[] {
  return tasks.flatMap((task) => (task.parent === undefined ? task : [task, task.parent]));
}

function refusal(): QuorateError {
  return new QuorateError('CLOSED', { outcome: 'notApplied' });
}
