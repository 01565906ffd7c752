/** Runs the background part of a registration, partition worker, queue consumer or feed consumer on its own lease. */
import { isName, NAME_BYTES_MAX } from '../../../common/recipes/fields.ts';
import type { Lease, Leases } from '../../api/lease.ts';
import type { ProgressOptions } from '../../api/progress.ts';
import type { Watch } from '../../api/watch.ts';
import type { Caller, CallOptions, ClientState } from '../../calls/caller.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { retryLoop } from '../../calls/retry-loop.ts';
import { pause, waitAtMost } from '../../calls/waiting.ts';
import { backoffMs } from '../../core/backoff.ts';
import type { DisconnectOptions } from '../../core/disconnect-options.ts';
import type { Revision } from '../../core/ids.ts';
import { leaseTermsOf } from '../../core/lease-terms.ts';
import { invalid } from '../../core/numbers.ts';
import type { NamesOf } from '../../core/option-names.ts';
import type { OutageOptions } from '../../core/outage-options.ts';
import { isQuorateError, messageOf, QuorateError } from '../../core/quorate-error.ts';
import type { Admission } from '../runtime/admission.ts';
import { runDetached } from '../supervision/callback-trace.ts';
import type { EndLoop } from '../supervision/closing.ts';
import { type RangeCopy, RangeMirror } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { innerTimeoutMs, isTransient, withRetries } from '../runtime/retry.ts';
import { isRolledBack } from './rollback-check.ts';
import { withUnknownOutcome } from '../supervision/outcome.ts';
import type { RunningTasks, Task } from '../supervision/running-tasks.ts';
import { stopReason } from '../supervision/stopping.ts';
import { isLoss } from '../runtime/under-lease.ts';
import type { History } from '../../calls/history.ts';
import type { TokenMonitor } from '../../core/token-monitor.ts';
import { onAbort } from '../../lib/on-abort.ts';
import type { KeyRange, Namespace } from '../../wire/key-range.ts';
import type { WorkReports } from '../reports/work-reports.ts';

export interface WorkDeps extends RecipeDeps {
  readonly caller: Pick<Caller, 'call'>;
  readonly leases: Leases;
  readonly history: Pick<History, 'clusterId' | 'replacedAt'>;
  readonly admission: Admission;
  readonly requests: { readonly namespace: Namespace };
  readonly tokenMonitor: TokenMonitor;
  readonly tasks: RunningTasks;
  readonly endLoop: EndLoop;
  readonly state: () => ClientState;
  /** The members' clock for schedules. Unlike `memberTime`, it follows their wall clocks at once when they are set back. */
  readonly memberWallTime: () => number | undefined;
  /** @internal */
  readonly reports?: WorkReports;
  /** True with `leaseRenewer: 'worker'`. */
  readonly renewsInWorker?: boolean;
  /** Names this process to operators. */
  readonly instance: string;
}

/** The options that `partitions.run`, `workSet.run`, `queue.process` and `feed.consume` share. */
export interface WorkerOptions extends DisconnectOptions, OutageOptions, ProgressOptions {
  /** The TTL of the lease in milliseconds, which is how long a dead process keeps its work. Default: 10,000. */
  readonly ttl?: number;
  /** Stops the work gracefully, as `client.close` does. The call then resolves. */
  readonly signal?: AbortSignal;
  /**
   * How many milliseconds a callback keeps its job, batch or partition after its `stopSignal` has aborted. Default:
   * 30,000, and 10,000 for partitions.
   */
  readonly stopTimeout?: number | undefined;
}

export const WORKER_OPTIONS: NamesOf<WorkerOptions> = {
  ttl: true,
  releaseOnDisconnect: true,
  outageGrace: true,
  signal: true,
  stopTimeout: true,
  progressTimeout: true,
};

interface WorkerSpec extends WorkerOptions {
  /** Identifies the worker in log messages. */
  readonly name: string;
  /** Keeps a lost lease until the work ends, so that the next lease can take over its keys without a gap. */
  readonly takesOverKeys?: boolean;
}

/** One call of `runWorker`, which can span several leases. */
interface WorkerTask extends Task {
  readonly stopSignal: AbortSignal;
  readonly stopTimeout: number | undefined;
  hasStartedCallback: boolean;
}

/** The wait before a write that an alarm has blocked is sent again. */
export const ALARM_PAUSE_MS = 5_000;
/** The most operations in one transaction. It is well below the default of `--max-txn-ops`. */
export const BATCH_OPS = 32;

/** A local copy of a key range. `changes` is notified whenever the copy has advanced. */
export type FollowedRange = RangeMirror & { readonly changes: ChangeSignal };

/** The period of one lease. It ends when the work is stopped, the lease is lost, or a background task fails. */
export class Worker {
  readonly deps: WorkDeps;
  readonly lease: Lease;
  /** Identifies the worker in log messages. */
  readonly name: string;
  readonly #task: WorkerTask;
  readonly #ending = new AbortController();

  constructor(deps: WorkDeps, lease: Lease, name: string, task: WorkerTask) {
    this.deps = deps;
    this.lease = lease;
    this.name = name;
    this.#task = task;
  }

  /** Aborts when the period ends, with the reason. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  /** Aborts when the `signal` option or `client.close` stops the work, even if the period has already ended. */
  get stopSignal(): AbortSignal {
    return this.#task.stopSignal;
  }

  /** The option `stopTimeout`, if the application has set it. */
  get stopTimeout(): number | undefined {
    return this.#task.stopTimeout;
  }

  /** Calls a callback of the application. `client.close` calls `task.stop` at once, before the worker reacts. */
  call<Result>(callback: () => Promise<Result> | Result, task: Task): Promise<Result> {
    this.#task.hasStartedCallback = true;
    return this.deps.tasks.run(Object.assign(task, { parent: this.#task, keepsClientOpen: true }), callback);
  }

  /** Waits for the callbacks of an ended period and for the writes of their results, but no longer than `ms` or the lease. */
  async drain(ms: number, running: Iterable<Promise<unknown>>): Promise<void> {
    await waitAtMost(this.deps.clock, ms, Promise.allSettled(running), this.lease.signal);
  }

  end(reason: unknown): void {
    this.#ending.abort(reason);
  }

  /** Runs `task` beside the main work. If it fails, the period ends. */
  spawn(task: Promise<unknown>): Promise<unknown> {
    return task.catch((error: unknown) => this.end(error));
  }

  warn(message: string, ...error: readonly [unknown?]): void {
    this.deps.logger.warn(`${this.name}: ${message}`, ...error);
  }

  /** See `sendUntilDone`. */
  send<Result>(request: (options: CallOptions) => Promise<Result>, signal = this.signal): Promise<Result> {
    return sendUntilDone(this.deps, this.name, signal, request);
  }

  /** Repeats `attempt` while the cluster refuses it for an alarm or a full heap, until the period ends. */
  outlastAlarms<Result>(attempt: () => Promise<Result>): Promise<Result> {
    return outlastAlarms(this.deps, this.name, this.signal, attempt);
  }

  commit<Result>(txn: { commit(options: CallOptions): Promise<Result> }, signal = this.signal): Promise<Result> {
    return this.send((options) => txn.commit(options), signal);
  }

  /** Returns a watch that feeds `copy`. Calls `onRollback` if a reconnect shows that the cluster lacks a change of `copy`. */
  watch(range: KeyRange, copy: RangeCopy, onRollback: () => void): Watch {
    const { deps, signal } = this;
    const watch = deps.watch(range, { initial: true, signal });
    watch.onResumed((revision) => {
      void isRolledBack(deps, range, copy, { revision, signal }).then((isLost) => isLost && onRollback());
    });
    return watch;
  }

  /** Returns a copy of `range` that stays current until the period ends. */
  follow(range: KeyRange, changes = new ChangeSignal(this.deps.clock)): FollowedRange {
    const copy = Object.assign(new RangeMirror(), { changes });
    this.keepCurrent(range, copy, () => changes.notify());
    return copy;
  }

  /** Feeds `copy` until the period ends. Returns a function that reads the range again, which a rollback also causes. */
  keepCurrent(range: KeyRange, copy: RangeCopy, onChange: () => void): () => void {
    let current: Watch | undefined;
    const reload = (): void => {
      current?.close();
      copy.apply({ kind: 'resync', revision: 0 as Revision });
      void this.spawn(read());
    };
    const read = async (): Promise<void> => {
      const watch: Watch = this.watch(range, copy, () => watch === current && reload());
      current = watch;
      for await (const batch of watch) {
        if (watch !== current) return;
        copy.apply(batch);
        if (copy.isKnown) onChange();
      }
    };
    void this.spawn(read());
    return reload;
  }

  /**
   * Calls `step` now and after each change, until the period ends, and then rejects with the reason. `step` may return
   * the most milliseconds to wait for a change.
   */
  async repeat(changes: ChangeSignal, step: () => Promise<number | void> | number | void): Promise<never> {
    for (;;) {
      this.signal.throwIfAborted();
      const { count } = changes;
      await changes.after(count, (await step()) ?? Infinity, this.signal);
    }
  }
}

/**
 * Runs `work` with a lease, and again with a new lease after each loss. Resolves when `spec.signal` or the client's
 * `close` has stopped the work, and rejects with any other error that ends it.
 */
export async function runWorker(
  deps: WorkDeps,
  spec: WorkerSpec,
  work: (worker: Worker) => Promise<unknown>,
): Promise<void> {
  const { signal } = spec;
  const { ttl } = leaseTermsOf(spec);
  deps.tasks.assertOpen();
  const stopping = new AbortController();
  const stop = (): void => stopping.abort(stopReason(`${spec.name} is stopping`));
  const task: WorkerTask = {
    stop,
    stopSignal: stopping.signal,
    stopTimeout: spec.stopTimeout,
    hasStartedCallback: false,
  };
  const forget = onAbort(signal, stop);
  try {
    const periods = runDetached(() => runPeriods(deps, spec, ttl, task, work));
    await deps.tasks.track(task, periods);
  } catch (error) {
    throw task.hasStartedCallback ? withUnknownOutcome(error) : error;
  } finally {
    forget();
  }
}

async function runPeriods(
  deps: WorkDeps,
  { name, takesOverKeys, releaseOnDisconnect, outageGrace }: WorkerSpec,
  ttl: number,
  task: WorkerTask,
  work: (worker: Worker) => Promise<unknown>,
): Promise<void> {
  const { clock, leases, logger, random } = deps;
  const signal = task.stopSignal;
  const timeout = Math.min(deps.timeoutMs, ttl);
  let lease: Lease | undefined;
  let replaced: Lease | undefined;
  try {
    for (let losses = 1; !signal.aborted; losses += 1) {
      try {
        lease = await sendUntilDone(deps, name, signal, () =>
          leases.grant({
            ttl,
            releaseOnDisconnect,
            outageGrace,
            timeout: Math.min(innerTimeoutMs(deps), ttl),
            signal,
          }),
        );
        await runPeriod(new Worker(deps, lease, name, task), work);
      } catch (error) {
        if (signal.aborted) break;
        if (!isLoss(error) && !isQuorateError(error, 'LEASE_NOT_FOUND')) throw error;
        logger.warn(`${name} starts again: ${messageOf(error)}`);
        if (takesOverKeys === true && lease?.signal.aborted === true) replaced = lease;
        else void lease?.giveUp();
        // The next period would find finished work unrecorded, and repeat it.
        if (lease?.recording !== undefined) await waitAtMost(clock, Infinity, lease.recording, signal);
        await pause(clock, backoffMs(losses, random), signal).catch(() => undefined);
      }
    }
  } finally {
    await waitAtMost(clock, timeout, Promise.all([replaced?.giveUp(), lease?.giveUp()]));
  }
}

/** Rejects with the first reason for the end of the period. */
async function runPeriod(worker: Worker, work: (worker: Worker) => Promise<unknown>): Promise<never> {
  const forgets = [worker.stopSignal, worker.lease.signal].map((signal) =>
    onAbort(signal, () => worker.end(signal.reason)),
  );
  await worker.spawn(work(worker));
  for (const forget of forgets) forget();
  throw worker.signal.reason;
}

/** Sends an idempotent request until it succeeds, through outages and alarms. Rejects when `signal` aborts. */
function sendUntilDone<Result>(
  deps: WorkDeps,
  name: string,
  signal: AbortSignal,
  request: (options: CallOptions) => Promise<Result>,
): Promise<Result> {
  const retryIf = (error: QuorateError): boolean => isTransient(error) && !needsAbsentMember(error);
  return outlastAlarms(deps, name, signal, () => withRetries(deps, { signal, retryIf }, request));
}

/** The first use of a feature level needs every member. Like an alarm, the wait for one may need an operator. */
function needsAbsentMember(error: QuorateError): boolean {
  return error.code === 'UNSUPPORTED' && error.retryable;
}

/** Whether the cluster has refused a write because of an alarm or a full heap. */
export function isAlarm(error: unknown): boolean {
  return isQuorateError(error, 'NO_SPACE') || isQuorateError(error, 'CORRUPT');
}

async function outlastAlarms<Result>(
  deps: WorkDeps,
  name: string,
  signal: AbortSignal,
  attempt: () => Promise<Result>,
): Promise<Result> {
  const retryIf = (error: QuorateError): boolean => !signal.aborted && (isAlarm(error) || needsAbsentMember(error));
  const onRetry = (error: QuorateError): number => {
    deps.logger.warn(`${name} waits for ${isAlarm(error) ? 'an alarm to be cleared' : 'a member'}: ${error.message}`);
    return ALARM_PAUSE_MS;
  };
  try {
    return await retryLoop(deps, { signal, retryIf, onRetry }, () => attempt());
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  }
}

/** Returns the error that makes a worker start again with a new lease. */
export function lost(detail: string): QuorateError {
  return new QuorateError('GRANT_LOST', { detail });
}

export function checkName(what: string, name: unknown): void {
  if (!isName(name)) throw invalid(`${what} must be a text of 1 to ${NAME_BYTES_MAX} bytes without "/"`, name);
}
