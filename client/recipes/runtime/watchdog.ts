/** Detects a stalled callback: one that exceeds its `jobTimeout`, or reports no progress within its `progressTimeout`. */
import type { Lease } from '../../api/lease.js';
import { onProgress } from '../../api/progress.js';
import type { Timer } from '../../lib/clock.js';
import { type Logger, warnOnce } from '../../lib/logger.js';
import { traceStall } from './callback-trace.js';
import { Deadline } from './deadline.js';
import { type NestedLock, NestedLocks } from './nested-locks.js';
import type { RunnerDeps } from './runner.js';
import type { Task } from './running-tasks.js';
import type { CallbackReport } from './work-reports.js';

/** The time limits of a callback, in milliseconds. An absent limit is Infinity. */
export interface TimeLimits {
  readonly jobTimeout?: number | undefined;
  readonly progressTimeout?: number | undefined;
}

export interface Stall {
  /** The option whose limit has passed. */
  readonly option: keyof TimeLimits;
  /** Describes the stall in an error message. */
  readonly detail: string;
}

/** A running callback. */
export interface Watched {
  /** The subject of `Stall.detail`, such as `the run`. */
  readonly subject: string;
  /** The object that the callback passes to `reportProgress`. */
  readonly handle: { readonly signal: AbortSignal };
  /** Names the work in the log, such as `the feed "mail"`. */
  readonly describe: () => string;
  /** The lock that a stall releases. */
  readonly lock?: NestedLock;
  /** Whether the application's call settles only when the callback has ended, even after a stall. */
  readonly blocksCaller?: boolean | undefined;
  readonly lease: Lease;
  readonly task: Task | undefined;
  /** Returns false if the callback has nothing left to give up, so that a limit no longer applies. */
  readonly isWatched: () => boolean;
  /** Names the work in the report of a stall to the cluster. */
  readonly identify: () => CallbackReport;
  /** Aborts the callback's signals, and gives its ownership up. It is called at most once. */
  readonly onStall: (stall: Stall) => void;
}

/** The watchdog of each handle that has a `progressTimeout`. */
const watchdogs = new WeakMap<object, Timer>();

export function hasLimit({ jobTimeout, progressTimeout }: TimeLimits): boolean {
  return (jobTimeout ?? Infinity) < Infinity || (progressTimeout ?? Infinity) < Infinity;
}

/** Calls `callback`, and enforces its limits until it has ended. Without a limit, it only calls `callback`. */
export function runWatched<Result>(
  deps: RunnerDeps,
  limits: TimeLimits,
  watched: Watched,
  callback: () => Promise<Result> | Result,
): Promise<Result> | Result {
  return hasLimit(limits) ? runWithLimits(deps, limits, watched, callback) : callback();
}

async function runWithLimits<Result>(
  deps: RunnerDeps,
  limits: TimeLimits,
  watched: Watched,
  callback: () => Promise<Result> | Result,
): Promise<Result> {
  const { describe, lock, blocksCaller } = watched;
  const enclosing = NestedLocks.enclosing(deps.clock);
  // The limit of this callback frees its lock without a restart.
  if (lock !== undefined) enclosing?.remove(lock);
  const nested = new NestedLocks(deps, describe);
  let withdrawReason: (() => void) | undefined;
  const timer = startWatchdog(deps, limits, watched, () => {
    nested.onStall();
    // A caller with a limit of its own stalls too if it waits.
    if (blocksCaller !== true || enclosing !== undefined) return;
    const reason = `a call waits for the stalled callback of ${describe()}`;
    withdrawReason = deps.tasks.restartReasons.add(deps, () => reason);
  });
  try {
    return await nested.run(callback);
  } finally {
    timer.cancel();
    withdrawReason?.();
  }
}

/** Calls `onHung` after a stall, and also if a limit passes after the callback has lost its ownership in another way. */
function startWatchdog(deps: RunnerDeps, limits: TimeLimits, watched: Watched, onHung: () => void): Timer {
  const jobTimeout = limits.jobTimeout ?? Infinity;
  const progressTimeout = limits.progressTimeout ?? Infinity;
  const { subject, handle, lease, task, isWatched, identify, onStall } = watched;
  const timers: (Timer | undefined)[] = [];
  const cancel = (): void => {
    for (const timer of timers.splice(0)) timer?.cancel();
  };
  const startDeadline = (ms: number, stall: Stall): Deadline => {
    const onExpired = (): void => {
      if (isWatched() || handle.signal.aborted) onHung();
      if (!isWatched()) return;
      traceStall(handle, stall.option);
      deps.reports?.add(identify());
      onStall(stall);
    };
    const deadline = new Deadline(deps, lease, ms, () => {
      cancel();
      if (!isWatched()) return onExpired();
      // A callback that may be waiting for `client.close` first gets time to return.
      const extension = deps.tasks.closeCalls.expire(deps.clock, task, onExpired);
      timers.push(extension);
    });
    timers.push(deadline);
    return deadline;
  };
  if (jobTimeout < Infinity) {
    const detail = `${subject} exceeded the jobTimeout of ${jobTimeout} ms`;
    startDeadline(jobTimeout, { option: 'jobTimeout', detail });
  }
  if (progressTimeout < Infinity) {
    const detail = `${subject} reported no progress within the progressTimeout of ${progressTimeout} ms`;
    const deadline = startDeadline(progressTimeout, { option: 'progressTimeout', detail });
    onProgress(handle, () => deadline.restart());
    watchdogs.set(handle, { cancel });
  }
  return { cancel };
}

/**
 * Ends the `progressTimeout` of a callback that has returned but keeps its term or partition. Work that it has left running
 * is not watched, so a further report of progress causes a warning. Returns false if this copy of the package does not watch it.
 */
export function stopWatching(logger: Logger, handle: object, work: string): boolean {
  const watchdog = watchdogs.get(handle);
  if (watchdog === undefined) return false;
  watchdog.cancel();
  const message = `${work} reports progress after it has returned. progressTimeout applies only until then, so await the work`;
  onProgress(handle, () => warnOnce(logger, 'progress after return', message));
  return true;
}
