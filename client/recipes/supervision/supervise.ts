/** Runs a callback of the application under its ownership. `core/callback-fate.ts` decides, and this file performs the effects. */
import { onProgress } from '../../api/progress.ts';
import {
  type CallbackEvent,
  type Effect,
  type Ending,
  type Phase,
  type Policy,
  step,
} from '../../core/callback-fate.ts';
import { nextSerial } from '../../core/error-origin.ts';
import { withCauses } from '../../core/lock-loss.ts';
import { retryAfterMsOf } from '../../core/retry-after.ts';
import { type Cause, type ErrorFate, fateOf, retryAfterFateOf } from '../../core/work-fate.ts';
import { type Logger, warnOnce } from '../../lib/logger.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { forgetUse, markSeen, peekAborted, shareUse, wasSeen, wasUsed } from '../../lib/signal-use.ts';
import { type CallbackTracer, traceCallback } from './callback-trace.ts';
import { Deadline } from './deadline.ts';
import { carriedCauses } from './error-causes.ts';
import { NestedLocks } from './nested-locks.ts';
import { markExpired } from './running-tasks.ts';
import { outlastGrace } from '../runtime/under-lease.ts';
import { hasLimit, type Limits, type Owned, type Stall, type Startable } from './owned.ts';

/** How long a callback may run after the loss of its ownership before that is an overrun. */
export const OVERRUN_MS = 5_000;

export interface Thrown {
  /** `excused` is an interruption that counts toward a limit. */
  readonly fate: ErrorFate;
  readonly error: unknown;
  readonly causes: readonly Cause[];
  /** The wait that a `RetryAfterError` has requested. It can be Infinity. */
  readonly retryAfterMs?: number;
}

/** The end of a callback that has started. The recipe records work that is `done` with `recordFinished`. */
export type StartedEnd<Result> =
  | { readonly fate: 'done'; readonly result: Result }
  | Thrown
  | { readonly fate: 'stalled'; readonly error: unknown; readonly stall: Stall }
  | { readonly fate: 'overrun'; readonly error: unknown };

export type End<Result> = StartedEnd<Result> | { readonly fate: 'unstarted' };

/** The function that ends the time limits of each handle that has a `progressTimeout`. */
const watchdogs = new WeakMap<object, () => void>();

/**
 * Calls `callback` now, enforces its limits, and classifies its end. Never rejects. A callback without limits costs no
 * timer, signal or listener until it is stopped or has lost its ownership.
 */
export function supervise<Result>(
  owned: Owned,
  policy: Policy,
  limits: Limits,
  callback: () => Promise<Result> | Result,
): Promise<StartedEnd<Result>> {
  return new Supervision<Result>(owned, policy, limits).run(callback);
}

/** Like `supervise`, after any earlier callback of the work and the outage grace have ended. Rejects if `mayStart` throws. */
export async function superviseWhenFree<Result>(
  owned: Startable,
  policy: Policy,
  limits: Limits,
  callback: () => Promise<Result> | Result,
): Promise<End<Result>> {
  const { deps, name, lease } = owned;
  const { unfinished } = deps.tasks;
  let waitedMs = 0;
  if (name !== undefined && unfinished.hasEarlier(name)) {
    waitedMs = await unfinished.waitForEarlier(deps, name, waitSignalOf(owned));
    if (wasWaitAborted(owned)) return { fate: 'unstarted' };
  }
  while (lease.isInGrace) {
    await outlastGrace(lease, waitSignalOf(owned));
    if (wasWaitAborted(owned)) return { fate: 'unstarted' };
  }
  if (!owned.mayStart(waitedMs)) return { fate: 'unstarted' };
  return await supervise(owned, policy, limits, callback);
}

/**
 * Ends the `progressTimeout` of a callback that has returned but keeps its term or partition. Work that it has left running
 * is not watched, so a further report of progress causes a warning. Returns false if this copy of the package does not watch it.
 */
export function stopWatching(logger: Logger, handle: object, work: string): boolean {
  const cancel = watchdogs.get(handle);
  if (cancel === undefined) return false;
  cancel();
  const message = `${work} reports progress after it has returned. progressTimeout applies only until then, so await the work`;
  onProgress(handle, () => warnOnce(logger, 'progress after return', message));
  return true;
}

function waitSignalOf({ waitSignal, handle }: Owned): AbortSignal {
  return waitSignal ?? handle.stopSignal;
}

/** Call it after a wait that precedes the callback. Such a wait is not the application's use of its `stopSignal`. */
function wasWaitAborted(owned: Owned): boolean {
  const signal = waitSignalOf(owned);
  forgetUse(signal);
  return peekAborted(signal);
}

class Supervision<Result> {
  readonly #owned: Owned;
  readonly #policy: Policy;
  readonly #limits: Limits;
  readonly #started = nextSerial();
  #phase: Phase = 'running';
  #tracer: CallbackTracer | undefined;
  /** Resolves the result of `run` while the callback still runs. */
  #leave: ((end: StartedEnd<Result>) => void) | undefined;
  /** Run when the recipe continues. */
  readonly #atEnd: (() => void)[] = [];
  /** Run when the callback has returned or thrown, which can be later. */
  readonly #atSettled: (() => void)[] = [];
  #progressDeadline: Deadline | undefined;
  #hasOverrunTimer = false;
  #reportHang: (() => void) | undefined;
  /** The time limit that has passed. */
  #stall: Stall | undefined;
  #error: unknown;
  #isAbandoned = false;
  #hasCalled = false;
  #wasStoppedFromInside = false;

  constructor(owned: Owned, policy: Policy, limits: Limits) {
    this.#owned = owned;
    this.#policy = policy;
    this.#limits = limits;
  }

  run(callback: () => Promise<Result> | Result): Promise<StartedEnd<Result>> {
    const { deps, name, lease, traced } = this.#owned;
    const { tasks, clock } = deps;
    const { signal, stopTimeout = Infinity } = this.#limits;
    const { errors, afterStall, afterOverrun } = this.#policy;
    this.#atEnd.push(this.#owned.observe((event) => void this.#on(event)));
    if (signal !== undefined)
      this.#atEnd.push(onAbort(signal, () => this.#owned.requestStop?.(signal.reason), { endsCall: false }));
    if (stopTimeout < Infinity) this.#atEnd.push(tasks.stopTimeouts.add(stopTimeout));
    if (name !== undefined) this.#atEnd.push(tasks.unfinished.begin(name, lease));
    if (errors !== undefined) {
      tasks.pauses.onCallbackStarted(clock);
      this.#atEnd.push(() => tasks.pauses.onCallbackEnded());
    }
    const watched = hasLimit(this.#limits) ? this.#watch(callback) : callback;
    const tracer = traceCallback(traced);
    this.#tracer = tracer;
    const call = tracer === undefined ? watched : (): Promise<Result> | Result => tracer.run(watched);
    if (afterStall === 'wait' && afterOverrun === 'wait') return this.#call(call) as Promise<StartedEnd<Result>>;
    return new Promise<StartedEnd<Result> | undefined>((resolve) => {
      this.#leave = resolve;
      // `client.close` finds the callback in the async stack trace only if `resolve` itself is the only handler.
      void this.#call(call).then(resolve);
    }) as Promise<StartedEnd<Result>>;
  }

  /** Resolves with undefined only if the recipe has continued without the callback. */
  async #call(callback: () => Promise<Result> | Result): Promise<StartedEnd<Result> | undefined> {
    let result: Result;
    this.#hasCalled = true;
    this.#shareUse();
    try {
      result = await callback();
    } catch (error) {
      this.#passOnSeenStop();
      return this.#threw(error, 'throw');
    }
    const { handle, hasCommitted } = this.#owned;
    this.#passOnSeenStop();
    const end = this.#on(this.#mayHaveQuit && hasCommitted?.(result) !== true ? 'earlyReturn' : 'return');
    if (end === 'interrupted') return this.#threw(handle.stopSignal.reason);
    if (end === 'stalled') return this.#withoutResult(end);
    this.#tracer?.returned();
    return end && { fate: 'done', result };
  }

  /**
   * Whether a stop may have ended the callback early. A callback that has begun the stop itself must also have seen it, or a
   * worker that runs one job and exits would repeat that job forever.
   */
  get #mayHaveQuit(): boolean {
    if (this.#phase !== 'stopping') return false;
    const hasBegunStop = this.#owned.hasBegunStop?.() ?? this.#wasStoppedFromInside;
    return this.#hasSeenStop || (!hasBegunStop && this.#hasUsedStop);
  }

  get #hasUsedStop(): boolean {
    return this.#owned.hasUsedStop?.() === true || wasUsed(this.#owned.task);
  }

  get #hasSeenStop(): boolean {
    return this.#phase === 'stopping' && (wasSeen(this.#owned.handle.stopSignal) || wasSeen(this.#owned.task));
  }

  /** Lets the use of this callback's `stopSignal` count for the work that encloses it, which can return first. */
  #shareUse(): void {
    const { deps, task, hasUsedStop } = this.#owned;
    if (hasUsedStop === undefined) return;
    for (const enclosing of deps.tasks.enclosing())
      if (enclosing.isRecorded === true && enclosing !== task) this.#atSettled.push(shareUse(enclosing, hasUsedStop));
  }

  /** If the stop that this callback has seen also stops an enclosing callback, it counts for both. */
  #passOnSeenStop(): void {
    if (!this.#hasSeenStop) return;
    const { tasks } = this.#owned.deps;
    const { signal } = this.#limits;
    if (signal !== undefined && peekAborted(signal)) markSeen(signal);
    if (tasks.stopSignal.aborted) for (const enclosing of tasks.callers()) markSeen(enclosing);
  }

  async #threw(error: unknown, event?: 'throw'): Promise<Thrown | undefined> {
    const { deps, lease, causeOf, excuses } = this.#owned;
    const { errors } = this.#policy;
    const carried = errors === undefined ? [] : carriedCauses(deps, error, lease, this.#started);
    const waitMs = this.#requestedWaitMs(error);
    const classify = (): Thrown => {
      const causes = carried.concat(causeOf?.(error) ?? []);
      if (errors !== undefined && waitMs !== undefined)
        return { ...retryAfterFateOf(errors, causes, waitMs), error, causes };
      return { fate: errors === undefined ? 'failed' : fateOf(errors, causes, excuses), error, causes };
    };
    // The causes are those before the event, which aborts the signals.
    const thrown = classify();
    this.#error = error;
    if (event !== undefined && this.#on(event) === undefined) return undefined;
    this.#tracer?.failed(error);
    // During the outage grace, the work may be lost without the client's knowledge.
    const wouldLossExcuse = errors !== undefined && fateOf(errors, ['loss']) !== 'failed';
    if (!lease.isInGrace || thrown.fate !== 'failed' || !wouldLossExcuse) return thrown;
    await outlastGrace(lease, waitSignalOf(this.#owned));
    return classify();
  }

  /** A callback may wrap every error of a call. If a stop has aborted that call, the work must not end permanently. */
  #requestedWaitMs(error: unknown): number | undefined {
    const ms = retryAfterMsOf(error);
    if (ms !== Infinity) return ms;
    const { signal, stopSignal } = this.#owned.handle;
    const reasons = [signal, stopSignal].filter((one) => peekAborted(one)).map((one): unknown => one.reason);
    return withCauses(error).some((one) => reasons.includes(one)) ? undefined : ms;
  }

  /** Applies an event, and performs its effects. An effect can cause further events. */
  #on(event: CallbackEvent): Ending | undefined {
    const { next, effects, end } = step(this.#policy, this.#phase, event);
    this.#phase = next;
    if (end !== undefined) runAll(this.#atEnd);
    if (next === 'ended') runAll(this.#atSettled);
    for (const effect of effects) this.#perform(effect);
    if (next === 'left' && end !== undefined) this.#leave?.(this.#withoutResult(end));
    return end;
  }

  #withoutResult(end: Ending): StartedEnd<Result> {
    const { handle, overrunError } = this.#owned;
    if (end === 'stalled' && this.#stall !== undefined)
      return { fate: end, error: handle.signal.reason, stall: this.#stall };
    const error: unknown = overrunError?.() ?? handle.signal.reason;
    this.#tracer?.failed(error);
    return { fate: 'overrun', error };
  }

  #perform(effect: Effect): void {
    const owned = this.#owned;
    const { stopTimeout = this.#policy.stopTimeout, overrunTimeout = OVERRUN_MS } = this.#limits;
    switch (effect) {
      case 'beginStop':
        this.#wasStoppedFromInside =
          this.#hasCalled && owned.deps.tasks.enclosing().some((task) => task === owned.task);
        return this.#startTimer('stopTimeout', stopTimeout);
      case 'skipStopTimeout':
        if (stopTimeout < Infinity) this.#on('stopTimeout');
        return;
      case 'startOverrunTimer':
        if (!this.#hasOverrunTimer) this.#startTimer('overrun', overrunTimeout);
        this.#hasOverrunTimer = true;
        return;
      case 'restartDeadline':
        return this.#progressDeadline?.restart();
      case 'forfeit':
        return this.#forfeit(stopTimeout);
      case 'forfeitStalled':
        return this.#forfeitStalled(this.#stall as Stall);
      case 'abortSignals':
        return owned.abortSignals?.();
      case 'reportHang':
        return this.#reportHang?.();
      case 'reportOverrun':
        if (this.#policy.blocks === 'call')
          owned.deps.logger.warn(
            `the callback of ${owned.describe()} is still running ${overrunTimeout} ms after the lock was lost`,
          );
        return this.#abandon({ hasStalled: false });
      case 'logLateError':
        return owned.onLateError?.(this.#error);
    }
  }

  #startTimer(event: CallbackEvent, ms: number): void {
    if (ms === Infinity) return;
    // A callback can outlast `client.close`, and its timers must not keep the process alive.
    const timer = this.#owned.deps.clock.setTimer(() => void this.#on(event), ms, { unref: true });
    this.#atEnd.push(() => timer.cancel());
  }

  #forfeit(stopTimeout: number): void {
    const { deps, task, describe, canStall, forfeit } = this.#owned;
    if (deps.tasks.stopSignal.aborted && canStall()) deps.tasks.stopTimeouts.warn(deps.logger, describe(), stopTimeout);
    markExpired(task);
    forfeit(`the callback did not return within the stopTimeout of ${stopTimeout} ms`);
  }

  #forfeitStalled(stall: Stall): void {
    const { deps, task, identify, onStall, forfeit } = this.#owned;
    markExpired(task);
    this.#tracer?.stalled(stall.option);
    deps.reports?.add(identify());
    if (this.#policy.blocks === 'work') this.#abandon({ hasStalled: true });
    if (onStall === undefined) forfeit(stall.detail);
    else onStall(stall);
  }

  #abandon({ hasStalled }: { readonly hasStalled: boolean }): void {
    if (this.#isAbandoned) return;
    this.#isAbandoned = true;
    const { deps, describe, needsRestart } = this.#owned;
    const work = describe();
    const remove = deps.tasks.unfinished.abandon(deps, { work, blocks: hasStalled ? work : undefined, needsRestart });
    (this.#policy.blocks === 'work' ? this.#atSettled : this.#atEnd).push(remove);
  }

  /** Starts the time limits, and returns a callback whose nested locks are tracked. */
  #watch(callback: () => Promise<Result> | Result): () => Promise<Result> {
    const { deps, lease, handle, lock, describe, canStall, subject = 'the callback' } = this.#owned;
    const { jobTimeout, progressTimeout } = this.#limits;
    const { afterStall, afterOverrun, blocks } = this.#policy;
    const enclosing = NestedLocks.enclosing(deps.clock);
    // The limit of this callback frees its lock without a restart.
    if (lock !== undefined) enclosing?.remove(lock);
    const nested = new NestedLocks(deps, describe);
    // A caller with a limit of its own stalls too if it waits.
    const blocksCaller = afterStall === 'wait' && afterOverrun === 'wait' && blocks !== 'work' && !enclosing;
    this.#reportHang = () => {
      nested.onStall();
      const reason = `a call waits for the stalled callback of ${describe()}`;
      if (blocksCaller) this.#atSettled.push(deps.tasks.unfinished.addRestartReason(deps, () => reason));
    };
    const cancels: (() => void)[] = [];
    const cancel = (): void => runAll(cancels);
    this.#atSettled.push(cancel);
    const start = (ms: number | undefined, option: Stall['option'], fact: string): Deadline | undefined => {
      if (typeof ms !== 'number' || ms === Infinity) return undefined;
      const deadline = new Deadline(deps, lease, ms, () => {
        cancel();
        this.#stall = { option, detail: `${subject} ${fact} the ${option} of ${ms} ms` };
        if (canStall()) this.#on('stall');
        else if (handle.signal.aborted) this.#on('hang');
      });
      cancels.push(() => deadline.cancel());
      return deadline;
    };
    start(jobTimeout, 'jobTimeout', 'exceeded');
    this.#progressDeadline = start(progressTimeout, 'progressTimeout', 'reported no progress within');
    if (this.#progressDeadline !== undefined) {
      const target = this.#owned.progressHandle ?? handle;
      onProgress(target, () => void this.#on('progress'));
      watchdogs.set(target, cancel);
    }
    return () => nested.run(callback);
  }
}

function runAll(actions: (() => void)[]): void {
  for (let action = actions.pop(); action !== undefined; action = actions.pop()) action();
}
