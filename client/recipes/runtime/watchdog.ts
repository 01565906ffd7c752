/** Detects a stalled callback: one that exceeds its `jobTimeout`, or reports no progress within its `progressTimeout`. */
import type { Lease } from '../../api/lease.js';
import { onProgress } from '../../api/progress.js';
import type { Timer } from '../../lib/clock.js';
import { type Logger, warnOnce } from '../../lib/logger.js';
import { traceStall } from './callback-trace.js';
import type { RunnerDeps } from './runner.js';
import type { Task } from './running-tasks.js';
import type { Outcome } from './work-reports.js';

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
  readonly handle: object;
  readonly lease: Lease;
  readonly task: Task | undefined;
  /** Returns false if the callback has nothing left to give up, so that a limit no longer applies. */
  readonly isWatched: () => boolean;
  /** Names the work in the report of a stall to the cluster. */
  readonly identify: () => Outcome;
  /** Aborts the callback's signals, and gives its ownership up. It is called at most once. */
  readonly onStall: (stall: Stall) => void;
}

/** The watchdog of each handle that has a `progressTimeout`. */
const watchdogs = new WeakMap<object, Timer>();

/** Watches a callback until the returned timer is canceled. Returns undefined if the callback has no limit. */
export function startWatchdog(deps: RunnerDeps, limits: TimeLimits, watched: Watched): Timer | undefined {
  const jobTimeout = limits.jobTimeout ?? Infinity;
  const progressTimeout = limits.progressTimeout ?? Infinity;
  if (jobTimeout === Infinity && progressTimeout === Infinity) return undefined;
  const { subject, handle, lease, task, isWatched, identify, onStall } = watched;
  const timers: (Timer | undefined)[] = [];
  const cancel = (): void => {
    for (const timer of timers.splice(0)) timer?.cancel();
  };
  const startDeadline = (ms: number, stall: Stall): Deadline => {
    const onExpired = (): void => {
      if (!isWatched()) return;
      traceStall(handle, stall.option);
      deps.reports?.add(identify());
      onStall(stall);
    };
    const deadline = new Deadline(deps, lease, ms, () => {
      cancel();
      if (!isWatched()) return;
      timers.push(deps.tasks.closeCalls.expire(deps.clock, task, onExpired));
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
 * is not watched, so a further report of progress causes a warning.
 */
export function stopWatching(logger: Logger, handle: object, work: string): void {
  const watchdog = watchdogs.get(handle);
  if (watchdog === undefined) return;
  watchdog.cancel();
  const message = `${work} reports progress after it has returned. progressTimeout applies only until then, so await the work`;
  onProgress(handle, () => warnOnce(logger, 'progress after return', message));
}

/**
 * A time limit for work under a lease. With `outageGrace`, work waits out an outage that would otherwise interrupt it, so
 * the time without renewals does not count. Each outage adds at most one TTL and one grace period.
 */
class Deadline implements Timer {
  readonly #deps: RunnerDeps;
  readonly #lease: Lease;
  readonly #limitMs: number;
  readonly #onExpired: () => void;
  #timer: Timer;
  #dueAt = 0;
  #lapsesAtStart = 0;
  /** The part of the lease's time without renewals that has been added to the limit, or has preceded its start. */
  #countedGapMs = 0;

  constructor(deps: RunnerDeps, lease: Lease, limitMs: number, onExpired: () => void) {
    this.#deps = deps;
    this.#lease = lease;
    this.#limitMs = limitMs;
    this.#onExpired = onExpired;
    this.restart();
    this.#timer = this.#checkAfter(limitMs);
  }

  /** Starts the time again. It sets no timer, because a callback may report progress in a tight loop. */
  restart(): void {
    this.#dueAt = this.#deps.clock.now() + this.#limitMs;
    this.#lapsesAtStart = this.#lease.lapses;
    this.#countedGapMs = this.#lease.stalls.totalMs;
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #checkAfter(ms: number): Timer {
    // A hung callback can outlast `client.close`, and its timer must not keep the process alive.
    return this.#deps.clock.setTimer(() => this.#check(), ms, { unref: true });
  }

  #check(): void {
    const remainingMs = this.#dueAt - this.#deps.clock.now();
    const waitMs = remainingMs > 0 ? remainingMs : this.#takeExtensionMs();
    if (waitMs > 0) this.#timer = this.#checkAfter(waitMs);
    else this.#onExpired();
  }

  /** Returns the time that an outage adds to the limit now, or 0. */
  #takeExtensionMs(): number {
    const { clock, state } = this.#deps;
    const lease = this.#lease;
    if (lease.outage === undefined) return 0;
    const outages = 1 + lease.lapses - this.#lapsesAtStart;
    const mayExtend = lease.isInGrace || clock.now() < this.#dueAt + outages * lease.outage.waitMs;
    if (!mayExtend) return 0;
    const gapMs = lease.stalls.totalMs - this.#countedGapMs;
    this.#countedGapMs += gapMs;
    const isInOutage = lease.isInGrace || state() !== 'connected';
    return Math.min(Math.max(gapMs, isInOutage ? lease.ttlMs / 2 : 0), this.#limitMs);
  }
}
