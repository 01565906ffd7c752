/**
 * Sends the releases that their calls do not wait for (`waitForRelease: false`). A release enters the session before its
 * call settles, so the cluster applies it before the client's later writes and lock requests.
 */
import { waitAtMost } from '../../calls/waiting.ts';
import { messageOf } from '../../core/quorate-error.ts';
import { type Logger, warnEveryMinute } from '../../lib/logger.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import type { RunningTasks } from '../supervision/running-tasks.ts';
import { release, releaseAbandoned, type ReleaseDeps } from './release.ts';

/** The most pending background releases of a client. Further calls wait for their release. */
export const BACKGROUND_RELEASES_MAX = 1_024;

interface BackgroundDeps extends ReleaseDeps {
  readonly tasks: RunningTasks;
  readonly logger: Logger;
  readonly timeoutMs: number;
}

export class BackgroundReleases {
  readonly #deps: BackgroundDeps;
  #pending = 0;

  constructor(deps: BackgroundDeps) {
    this.#deps = deps;
  }

  /** Starts the release of the lock `label`, which also ends `use`. Returns false instead if too many are pending. */
  tryStart(label: string, attempt: string, use: LeaseUse): boolean {
    if (this.#pending >= BACKGROUND_RELEASES_MAX) return false;
    const { tasks, clock, timeoutMs } = this.#deps;
    // In an outage, `client.close` waits no longer than for a call that awaits its release.
    void tasks.track({}, waitAtMost(clock, timeoutMs, this.#release(label, attempt, use)));
    return true;
  }

  async #release(label: string, attempt: string, use: LeaseUse): Promise<void> {
    const { logger, clock } = this.#deps;
    this.#pending += 1;
    try {
      const wasHeld = await release(this.#deps, attempt, use);
      use.end(true);
      if (!wasHeld) logger.warn(`lost the lock ${label} before its release, possibly while the callback ran`);
    } catch (error) {
      if (!use.lease.wasEndedByClient)
        warnEveryMinute(logger, clock.now(), 'a background release has failed', `${label}: ${messageOf(error)}`);
      await releaseAbandoned(this.#deps, attempt, use);
    } finally {
      this.#pending -= 1;
    }
  }
}
