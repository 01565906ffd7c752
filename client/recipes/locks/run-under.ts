/** Runs an application's callback under a lock or semaphore permits: the `run` and `tryRun` methods of all locks. */
import { CallContext } from '../../api/call-context.js';
import { waitAtMost } from '../../calls/waiting.js';
import { isQuorateError, QuorateError } from '../../core/quorate-error.js';
import type { GrantPorts } from './acquire.js';
import type { Grant } from './grant.js';
import type { Clock } from '../../lib/clock.js';

/** A callback that runs while its process holds a lock or semaphore permits. */
export type LockCallback<Result> = (grant: Grant) => Promise<Result> | Result;

/** The result of `tryRun`: the callback's result, or `acquired: false` if the callback was not called. */
export type TryRunResult<Result> =
  | { readonly acquired: true; readonly result: Result }
  | { readonly acquired: false; readonly result?: undefined };

/**
 * For each enclosing `run` call, the keys that identify the locks it holds. Its clock identifies its process, because a
 * test cluster simulates several processes in one.
 */
const held = new CallContext<{ readonly keys: readonly string[]; readonly clock: Clock; readonly grant: Grant }>();

/** Calls `body` and then releases `grant`. While `body` runs, `assertNotHeld` rejects `keys`. */
export async function runUnder<Result>(
  { bodies, clock, timeoutMs }: GrantPorts,
  grant: Grant,
  keys: readonly string[],
  body: LockCallback<Result>,
): Promise<Result> {
  const own = { keys, clock, grant };
  // Stop tracking the callback as soon as it ends, because `client.close` loops until no callback is tracked.
  const work = held.run(own, () => body(grant)).finally(() => bodies.delete(own));
  bodies.set(own, work);
  let result: Result;
  try {
    result = await work;
  } catch (error) {
    await grant.leave(timeoutMs).catch(() => undefined);
    throw error;
  }
  if (grant.state === 'lost')
    throw new QuorateError('GRANT_LOST', { detail: 'the lock was lost while the callback ran' });
  await grant.leave(timeoutMs);
  return result;
}

/** Like `runUnder`, if `acquiring` yields a grant. A lock that this process holds counts as taken, not as an error. */
export async function tryRunUnder<Result>(
  ports: GrantPorts,
  acquiring: Promise<Grant | null>,
  keys: readonly string[],
  body: LockCallback<Result>,
): Promise<TryRunResult<Result>> {
  const grant = await acquiring.catch((error: unknown) => {
    if (isQuorateError(error, 'GRANT_OWNED')) return null;
    throw error;
  });
  return grant === null ? { acquired: false } : { acquired: true, result: await runUnder(ports, grant, keys, body) };
}

/** Throws GRANT_OWNED if an enclosing `run` call holds one of `keys`, because waiting for it would deadlock. */
export function assertNotHeld({ clock }: GrantPorts, keys: readonly string[]): void {
  const enclosing = held.active.filter((run) => run.clock === clock && run.keys.some((key) => keys.includes(key)));
  if (enclosing.every(({ grant }) => grant.state === 'released')) return;
  throw new QuorateError('GRANT_OWNED', {
    detail: 'the code inside run() already holds this lock: use the grant that run() passes to it',
  });
}

/** Waits up to `timeoutMs` for the callbacks of `run`, except a callback that itself made this call. */
export async function drainRuns({ bodies, clock }: GrantPorts, timeoutMs: number): Promise<void> {
  const enclosing: readonly object[] = held.active;
  const others = (): Promise<unknown>[] =>
    [...bodies].filter(([run]) => !enclosing.includes(run)).map(([, work]) => work);
  const allEnded = async (): Promise<void> => {
    // Loop, because a finishing callback may pass its lock to a waiter whose callback then starts.
    for (let left = others(); left.length > 0; left = others()) await Promise.allSettled(left);
  };
  await waitAtMost(clock, timeoutMs, allEnded());
}
