/** Applies `progressTimeout` to a callback that holds a `Grant`: that of a lock, `once`, a term or a feed. */
import { type TimeLeft, withTimeout } from '../../calls/waiting.js';
import { keptOutOf } from '../runtime/abandoned-callbacks.js';
import type { RunnerDeps } from '../runtime/runner.js';
import type { Task } from '../runtime/running-tasks.js';
import { runWatched, type Watched } from '../runtime/watchdog.js';
import type { Grant } from './grant.js';

interface GrantCallback extends Pick<Watched, 'blocksCaller'> {
  readonly progressTimeout: number | undefined;
  readonly task: Task | undefined;
  /** The argument of the callback. Default: the grant. */
  readonly handle?: Watched['handle'];
  /** Called before the signals abort. */
  readonly onStall?: (detail: string) => void;
}

/** Calls `run`, and takes `grant` away from it if it stalls. */
export function runWithProgressTimeout<Result>(
  deps: RunnerDeps,
  grant: Grant,
  { progressTimeout, task, handle = grant, blocksCaller, onStall }: GrantCallback,
  run: () => Promise<Result> | Result,
): Promise<Result> | Result {
  const watched: Watched = {
    subject: 'the callback',
    handle,
    describe: () => `the lock ${grant.label}`,
    lock: grant,
    blocksCaller,
    lease: grant.heldOn,
    task,
    isWatched: () => grant.canForfeit,
    identify: () => ({ kind: 'lock-stalled', name: grant.firstName, token: grant.token }),
    onStall: ({ detail }) => {
      onStall?.(detail);
      grant.forfeit(detail);
    },
  };
  return runWatched(deps, { progressTimeout }, watched, run);
}

/** Waits until no stalled callback of this client blocks `work`. Rejects with DEADLINE_EXCEEDED or CANCELED. */
export async function outlastStalledCallbacks(deps: RunnerDeps, work: string, left: TimeLeft): Promise<void> {
  const { abandoned, restartReasons } = deps.tasks;
  const isBlocked = (): boolean => abandoned.blocking(work).length > 0;
  if (!isBlocked()) return;
  const detail = `a stalled callback of ${work} is still running`;
  const withdrawReason = restartReasons.add(deps, () => keptOutOf(work));
  try {
    while (isBlocked()) await withTimeout(deps.clock, left(), abandoned.nextRemoval(), detail);
  } finally {
    withdrawReason();
  }
}
