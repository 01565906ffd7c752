/** Runs an `@EveryInstance` method, and restarts it after an error. */
import { pause } from '../../calls/waiting.ts';
import type { Client } from '../../client.ts';
import { messageOf } from '../../core/quorate-error.ts';
import type { Logger } from '../../lib/logger.ts';
import { RestartBackoff } from '../../recipes/supervision/restart-backoff.ts';
import { isAbortError } from '../../recipes/supervision/stopping.ts';
import type { Job } from './find-jobs.ts';

/** Calls the method until it returns or rules out a retry, `signal` aborts or the client closes. Never rejects. */
export async function keepRunning(client: Client, job: Job, logger: Logger, signal: AbortSignal): Promise<void> {
  const { clock } = client;
  const isOver = (): boolean => signal.aborted || client.state === 'closed';
  const backoff = new RestartBackoff();
  while (!isOver()) {
    const startedAt = clock.now();
    let failure: unknown;
    try {
      await job.call(signal);
      return;
    } catch (error) {
      failure = error;
      if (!isAbortError(error, signal)) logger.error(`@EveryInstance ${job.method} failed: ${messageOf(error)}`, error);
    }
    backoff.ranFor(clock.now() - startedAt);
    const ms = backoff.nextMs(failure);
    if (ms === Infinity) return;
    if (!isOver()) await pause(clock, ms, signal).catch(() => undefined);
  }
}
