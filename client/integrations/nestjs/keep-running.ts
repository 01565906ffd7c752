/** Runs an `@EveryInstance` method, and restarts it after an error. */
import { pause } from '../../calls/waiting.js';
import type { Client } from '../../client.js';
import { messageOf } from '../../core/quorate-error.js';
import type { Logger } from '../../lib/logger.js';
import { isAbortError } from '../../recipes/runtime/stopping.js';
import { BACKOFF_MS_MAX, BACKOFF_MS_MIN } from './campaign.js';
import type { Job } from './find-jobs.js';

/** Calls the method until it returns, `signal` aborts or the client closes. Never rejects. */
export async function keepRunning(client: Client, job: Job, logger: Logger, signal: AbortSignal): Promise<void> {
  const { clock } = client;
  const isOver = (): boolean => signal.aborted || client.state === 'closed';
  for (let backoffMs = BACKOFF_MS_MIN; !isOver(); backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
    const startedAt = clock.now();
    try {
      await job.call(signal);
      return;
    } catch (error) {
      if (!isAbortError(error, signal)) logger.error(`@EveryInstance ${job.method} failed: ${messageOf(error)}`, error);
    }
    if (clock.now() - startedAt > BACKOFF_MS_MAX) backoffMs = BACKOFF_MS_MIN;
    if (!isOver()) await pause(clock, backoffMs, signal).catch(() => undefined);
  }
}
