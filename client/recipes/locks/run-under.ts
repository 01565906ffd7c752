/** Runs an application's callback under a lock or semaphore permits: the `run` and `tryRun` methods of all locks. */
import { isQuorateError, QuorateError } from '../../core/quorate-error.js';
import type { AcquireOptions, GrantDeps } from './acquire.js';
import type { Grant } from './grant.js';
import type { Clock } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import { checkFunction } from '../runtime/arguments.js';
import { withUnknownOutcome } from '../runtime/outcome.js';
import { enclosingTasks, type Task } from '../runtime/running-tasks.js';
import { checkStopTimeout } from '../runtime/stopping.js';
import { enforceStopTimeout } from './stop-timeout.js';

/** A callback that runs while its process holds a lock or semaphore permits. */
export type LockCallback<Result> = (grant: Grant) => Promise<Result> | Result;

/** Options of the `run` and `tryRun` methods of all locks. */
export interface RunOptions extends AcquireOptions {
  /**
   * How many milliseconds the callback keeps the lock after its `stopSignal` has aborted. Then its `signal` aborts and
   * the lock is released. Default: Infinity, so only the timeout of `client.close` applies.
   */
  readonly stopTimeout?: number;
}

/** The result of `tryRun`: the callback's result, or `acquired: false` if the callback was not called. */
export type TryRunResult<Result> =
  | { readonly acquired: true; readonly result: Result }
  | { readonly acquired: false; readonly result?: undefined };

/** One call of `run` or `tryRun`. */
interface RunCall<Result> {
  /** Identify the locks that `assertNotHeld` rejects while `body` runs. */
  readonly keys: readonly string[];
  readonly body: LockCallback<Result>;
  readonly options: RunOptions;
}

/** A running callback. `clock` identifies its process, because a test cluster simulates several processes in one. */
class LockTask implements Task {
  constructor(
    readonly grant: Grant,
    readonly keys: readonly string[],
    readonly clock: Clock,
  ) {}

  stop(reason: unknown): void {
    this.grant.requestStop(reason);
  }
}

/** Calls `acquire`, runs the callback, and then releases the lock. */
export async function runUnder<Result>(
  deps: GrantDeps,
  call: RunCall<Result>,
  acquire: (options: AcquireOptions) => Promise<Grant>,
): Promise<Result> {
  return runHolding(deps, call, await acquire(toAcquireOptions(call)));
}

/** Like `runUnder`, if `acquire` yields a grant. A lock that this process holds counts as taken, not as an error. */
export async function tryRunUnder<Result>(
  deps: GrantDeps,
  call: RunCall<Result>,
  acquire: (options: AcquireOptions) => Promise<Grant | null>,
): Promise<TryRunResult<Result>> {
  const grant = await acquire(toAcquireOptions(call)).catch((error: unknown) => {
    if (isQuorateError(error, 'GRANT_OWNED')) return null;
    throw error;
  });
  return grant === null ? { acquired: false } : { acquired: true, result: await runHolding(deps, call, grant) };
}

/** Checks the arguments that only `run` has, and returns the other options. */
function toAcquireOptions({ body, options }: RunCall<unknown>): AcquireOptions {
  checkFunction('the callback of a lock', body);
  if (options.stopTimeout === undefined) return options;
  const { stopTimeout, ...others } = options;
  checkStopTimeout(stopTimeout);
  return others;
}

async function runHolding<Result>(
  { tasks, clock, timeoutMs }: GrantDeps,
  { keys, body, options }: RunCall<Result>,
  grant: Grant,
): Promise<Result> {
  const { signal } = options;
  const forgetSignal = onAbort(signal, () => grant.requestStop(signal?.reason));
  const cancelTimeout = enforceStopTimeout(clock, grant, options);
  const work = tasks.run(new LockTask(grant, keys, clock), () => body(grant));
  const cleanUp = (): void => {
    forgetSignal();
    cancelTimeout?.();
  };
  work.then(cleanUp, cleanUp);
  let result: Result;
  try {
    result = await work;
  } catch (error) {
    await grant.leave(timeoutMs).catch(() => undefined);
    throw withUnknownOutcome(error);
  }
  if (grant.state === 'lost')
    throw new QuorateError('GRANT_LOST', { detail: 'the lock was lost while the callback ran', outcome: 'unknown' });
  try {
    await grant.leave(timeoutMs);
  } catch (error) {
    throw withUnknownOutcome(error);
  }
  return result;
}

/** Throws GRANT_OWNED if an enclosing `run` call holds one of `keys`, because waiting for it would deadlock. */
export function assertNotHeld({ clock }: GrantDeps, keys: readonly string[]): void {
  const enclosing = enclosingTasks()
    .filter((task) => task instanceof LockTask)
    .filter((run) => run.clock === clock && run.keys.some((key) => keys.includes(key)));
  if (enclosing.every(({ grant }) => grant.state === 'released')) return;
  throw new QuorateError('GRANT_OWNED', {
    detail: 'the code inside run() already holds this lock: use the grant that run() passes to it',
  });
}
