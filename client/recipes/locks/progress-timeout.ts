/** Applies `progressTimeout` to a callback that holds a `Grant`: that of a lock, `once`, a term or a feed. */
import { type TimeLeft, withTimeout } from '../../calls/waiting.js';
import type { Timer } from '../../lib/clock.js';
import type { RunnerDeps } from '../runtime/runner.js';
import type { Task } from '../runtime/running-tasks.js';
import { startWatchdog } from '../runtime/watchdog.js';
import type { Grant } from './grant.js';

interface GrantCallback {
  readonly progressTimeout: number | undefined;
  readonly task: Task | undefined;
  /** The argument of the callback. Default: the grant. */
  readonly handle?: object;
  /** Called before the signals abort. */
  readonly onStall?: (detail: string) => void;
}

/** Takes `grant` away from a callback that stalls. Cancel the returned timer when the callback has ended. */
export function enforceProgressTimeout(deps: RunnerDeps, grant: Grant, callback: GrantCallback): Timer | undefined {
  const { progressTimeout, task, handle = grant, onStall } = callback;
  return startWatchdog(
    deps,
    { progressTimeout },
    {
      subject: 'the callback',
      handle,
      lease: grant.heldOn,
      task,
      isWatched: () => grant.canForfeit,
      identify: () => ({ kind: 'lock-stalled', name: grant.firstName, token: grant.token }),
      onStall: ({ detail }) => {
        onStall?.(detail);
        grant.forfeit(detail);
      },
    },
  );
}

/** Waits until no stalled callback of this client blocks `work`. Rejects with DEADLINE_EXCEEDED or CANCELED. */
export async function outlastStalledCallbacks(
  { clock, tasks }: RunnerDeps,
  work: string,
  left: TimeLeft,
): Promise<void> {
  const detail = `a stalled callback of ${work} is still running`;
  while (tasks.abandoned.blocking(work).length > 0)
    await withTimeout(clock, left(), tasks.abandoned.nextRemoval(), detail);
}
