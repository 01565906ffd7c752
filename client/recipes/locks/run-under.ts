/** Runs an application's callback under a lock or semaphore permits: the `run` and `tryRun` methods of all locks. */
import { whenHeld } from '../../api/when-held.ts';
import type { ProgressOptions } from '../../api/progress.ts';
import { originOf, withOrigin } from '../../core/error-origin.ts';
import { checkOptions, type KnownOptions, type NamesOf } from '../../core/option-names.ts';
import type { OptionName } from '../../core/option-types.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { ACQUIRE_OPTIONS, type AcquireOptions, type GrantDeps, STARTS_LATER } from './acquire.ts';
import type { BackgroundReleases } from './background-releases.ts';
import type { Grant } from './grant.ts';
import type { Clock } from '../../lib/clock.ts';
import { reportLateError } from '../supervision/late-errors.ts';
import { checkFunction } from '../runtime/arguments.ts';
import { asNotApplied, withUnknownOutcome } from '../supervision/outcome.ts';
import { enclosingTasks, type Task } from '../supervision/running-tasks.ts';
import { isLoss } from '../runtime/under-lease.ts';
import { POLICIES } from '../../core/callback-fate.ts';
import type { Owned } from '../supervision/owned.ts';
import { supervise } from '../supervision/supervise.ts';
import { ownedGrant } from './grant-ownership.ts';

/** A callback that runs while its process holds a lock or semaphore permits. */
export type LockCallback<Result> = (grant: Grant) => Promise<Result> | Result;

/** Options of the `run` and `tryRun` methods of all locks. */
export interface RunOptions extends AcquireOptions, ProgressOptions {
  /**
   * How many milliseconds the callback keeps the lock after its `stopSignal` has aborted. Then its `signal` aborts and
   * the lock is released. Default: Infinity, so only the timeout of `client.close` applies. `locks.request` also rejects
   * if its callback still runs this long after a loss, by default 5,000 ms.
   */
  readonly stopTimeout?: number;
  /**
   * If false, the call sends the release and settles without the response, provided that its lease is valid. Another
   * process can then briefly find the lock taken, a steal can go unnoticed, and an exit without `client.close` can leave
   * the lock held until its TTL. Default: true.
   */
  readonly waitForRelease?: boolean;
}

export const RUN_OPTIONS: NamesOf<RunOptions> = {
  ...ACQUIRE_OPTIONS,
  stopTimeout: true,
  progressTimeout: true,
  waitForRelease: true,
};

/** The result of `tryRun`: the callback's result, or `acquired: false` if the callback was not called. */
export type TryRunResult<Result> =
  { readonly acquired: true; readonly result: Result } | { readonly acquired: false; readonly result?: undefined };

/** The dependencies of a callback under a lock. */
export interface RunDeps extends Pick<GrantDeps, 'tasks' | 'clock' | 'timeoutMs' | 'logger' | 'state'> {
  /** @internal Absent for `once`, which always waits for its release. */
  readonly backgroundReleases?: BackgroundReleases;
}

/** One call of `run` or `tryRun`. */
interface RunCall<Result> extends Pick<Task, 'isRecorded'> {
  /** Identify the locks that `enclosingGrants` finds while `body` runs. */
  readonly keys: readonly string[];
  readonly body: LockCallback<Result>;
  readonly options: RunOptions;
  /** Whether the request evicts the holders, so that it has an effect before the callback starts. */
  readonly isSteal?: boolean;
  /** Set by `locks.request`, which does not wait for a callback that has lost its lock. It rejects the call at once. */
  readonly abandon?: (loss: Error) => void;
}

/** The steps that lead to the start of a callback. */
interface Start<Result, Acquired> {
  readonly acquire: (options: AcquireOptions) => Promise<Acquired>;
  readonly start: (grant: Acquired) => Promise<Result>;
  readonly isSteal?: boolean | undefined;
}

/** A running callback. `clock` identifies its process, because a test cluster simulates several processes in one. */
class LockTask implements Task {
  readonly grant: Grant;
  readonly keys: readonly string[];
  readonly clock: Clock;
  readonly isRecorded: boolean | undefined;

  constructor(grant: Grant, keys: readonly string[], clock: Clock, isRecorded: boolean | undefined) {
    this.grant = grant;
    this.keys = keys;
    this.clock = clock;
    this.isRecorded = isRecorded;
  }

  stop(reason: unknown): void {
    this.grant.requestStop(reason);
  }
}

/** Like `checkOptions`, but returns the error as a rejected promise, for a method that is not `async`. */
export function optionsRefusal<Name extends OptionName>(
  method: string,
  options: unknown,
  known: KnownOptions<Name>,
): Promise<never> | undefined {
  try {
    checkOptions(method, options, known);
    return undefined;
  } catch (error) {
    return Promise.reject(error);
  }
}

/** Calls `acquire`, runs the callback, and then releases the lock. */
export async function runUnder<Result>(
  deps: RunDeps,
  call: RunCall<Result>,
  acquire: (options: AcquireOptions) => Promise<Grant>,
): Promise<Result> {
  const start = (grant: Grant): Promise<Result> => runHolding(deps, call, grant);
  return startWhenHeld(deps, toAcquireOptions(call), { acquire, start });
}

/** Like `runUnder`, if `acquire` yields a grant. A lock that this process holds counts as taken, not as an error. */
export async function tryRunUnder<Result>(
  deps: RunDeps,
  call: RunCall<Result>,
  acquire: (options: AcquireOptions) => Promise<Grant | null>,
): Promise<TryRunResult<Result>> {
  return startWhenHeld<TryRunResult<Result>, Grant | null>(deps, toAcquireOptions(call), {
    isSteal: call.isSteal,
    acquire: (options) =>
      acquire(options).catch((error: unknown) => {
        if (isQuorateError(error, 'GRANT_OWNED')) return null;
        throw error;
      }),
    start: async (grant) =>
      grant === null ? { acquired: false } : { acquired: true, result: await runHolding(deps, call, grant) },
  });
}

/**
 * Acquires a lock, and calls `start` at a moment when the lock is held and the call is not stopped. If the lock is lost
 * before that moment, the call queues again, unless the lease is the application's.
 */
export async function startWhenHeld<Result, Acquired extends Grant | null>(
  { tasks, clock, timeoutMs }: RunDeps,
  options: AcquireOptions,
  { acquire, start, isSteal }: Start<Result, Acquired>,
): Promise<Result> {
  const { signal, lease, timeout = Infinity } = options;
  const calledAt = clock.now();
  const leftMs = (): number => Math.max(1, calledAt + timeout - clock.now());
  const first = options.lockDelay === undefined ? options : { ...options, [STARTS_LATER]: true };
  for (let next = first; ; next = { ...first, timeout: leftMs() }) {
    tasks.assertMayStart();
    const grant = await acquire(next).catch((error: unknown) => {
      // A request in flight has an unknown outcome, but the client withdraws it, and the callback has not started.
      throw isSteal === true ? error : asNotApplied(error);
    });
    if (grant === null) return start(grant);
    try {
      // Another callback may have blocked the event loop since the grant. A late renewal must not cost the lock.
      while (grant.heldOn.isInGrace && !grant.heldOn.isLapsed) await whenHeld(grant, { signal, timeout: leftMs() });
      tasks.assertMayStart(signal);
      grant.assertHeld();
    } catch (error) {
      const isLost = isLoss(error) || grant.state === 'lost';
      grant.leave(timeoutMs).catch(() => undefined);
      // A duration that is too short would expire again.
      if (isLost && lease === undefined && grant.owner === undefined) continue;
      throw error;
    }
    grant.start();
    return start(grant);
  }
}

/** Checks the callback, and returns the options without those that only `run` has. */
function toAcquireOptions({ body, options }: RunCall<unknown>): AcquireOptions {
  checkFunction('the callback of a lock', body);
  const hasRunOptions =
    options.stopTimeout !== undefined || options.progressTimeout !== undefined || options.waitForRelease !== undefined;
  if (!hasRunOptions) return options;
  const { stopTimeout: _stop, progressTimeout: _progress, waitForRelease: _wait, ...others } = options;
  return others;
}

/** The task includes the release, so that `client.close` does not end the lease before the cluster has confirmed it. */
function runHolding<Result>(deps: RunDeps, call: RunCall<Result>, grant: Grant): Promise<Result> {
  const { tasks, clock, timeoutMs } = deps;
  const task = new LockTask(grant, call.keys, clock, call.isRecorded);
  const { abandon, options } = call;
  const { signal, stopTimeout, progressTimeout } = options;
  const policy = abandon === undefined ? POLICIES.lock : POLICIES.webLock;
  const limits = { signal, stopTimeout, progressTimeout, overrunTimeout: abandon && stopTimeout };
  const owned = ownedLock(deps, call, task);
  const callBody = (): Promise<Result> | Result => call.body(grant);
  // The supervisor starts outside the task's async context, which the abort listeners of a stall would otherwise inherit.
  return tasks.run(task, callBody, async (start) => {
    const end = await supervise(owned, policy, limits, start);
    if (end.fate === 'overrun') throw end.error;
    if (options.waitForRelease === false) grant.releaseThrough(deps.backgroundReleases);
    if (end.fate === 'done' || end.fate === 'stalled') {
      const loss = await grant.finish(timeoutMs).catch((error: unknown) => fail(deps, owned, grant, error));
      if (loss !== undefined) throw loss;
      if (end.fate === 'stalled') throw end.error;
      return end.result;
    }
    return fail(deps, owned, grant, end.error);
  });
}

/** Releases the lock after an error, and throws the error for the caller. */
async function fail({ timeoutMs }: RunDeps, { onLateError }: Owned, grant: Grant, error: unknown): Promise<never> {
  // After a loss, the call may have rejected without waiting for the callback.
  if (grant.state === 'lost') onLateError?.(error);
  grant.noteFailure(error);
  const loss = await grant.leave(timeoutMs).catch(() => undefined);
  throw withOrigin(withUnknownOutcome(error), originOf(loss));
}

function ownedLock(deps: RunDeps, { abandon, options }: RunCall<unknown>, task: LockTask): Owned {
  const { tasks, logger } = deps;
  const { grant } = task;
  const observe: Owned['observe'] = (listener) =>
    grant.observe((event) => {
      if (event === 'stop') return listener(event);
      // After its own transaction has failed, the callback may continue without the lock.
      // So may a callback that has awaited `close`, which is no longer a running task.
      const mustEnd = grant.state === 'lost' && (abandon === undefined || tasks.has(task));
      if (mustEnd) listener(event);
      // The Web Locks API rejects at once, because a lock is usually stolen from a callback that hangs. After `close`, the
      // process may exit before the unreferenced timer of an overrun fires.
      const mayExitFirst = mustEnd && tasks.stopSignal.aborted && options.stopTimeout !== Infinity;
      if (grant.wasRemoved || mayExitFirst) abandon?.(grant.signal.reason as Error);
    });
  const onLateError =
    abandon && ((error: unknown) => reportLateError(logger, `a former holder of ${grant.label}`, error));
  return Object.assign(ownedGrant(deps, grant), { task, observe, onLateError });
}

/** Returns the grants of the `run` calls in the current async context that have acquired one of `keys`. */
export function enclosingGrants({ clock }: Pick<GrantDeps, 'clock'>, keys: readonly string[]): readonly Grant[] {
  return enclosingTasks()
    .filter((task) => task instanceof LockTask)
    .filter((run) => run.clock === clock && run.keys.some((key) => keys.includes(key)))
    .map(({ grant }) => grant);
}
