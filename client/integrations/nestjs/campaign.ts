/** Keeps a `@LeaderOnly` method in its election for as long as the application runs. */
import { reportProgress } from '../../api/progress.ts';
import { pause } from '../../calls/waiting.ts';
import type { Client } from '../../client.ts';
import { messageOf } from '../../core/quorate-error.ts';
import type { Logger } from '../../lib/logger.ts';
import type { Term } from '../../recipes/elections/term.ts';
import { RestartBackoff } from '../../recipes/supervision/restart-backoff.ts';
import { isAbortError } from '../../recipes/supervision/stopping.ts';
import { stopWatching } from '../../recipes/supervision/supervise.ts';
import type { Job } from './find-jobs.ts';

/** How often an idle leader checks whether the application has called `term.resign`, which aborts no signal. */
const RESIGNED_CHECK_MS = 1_000;

/**
 * Campaigns and calls the method once per term, until `signal` aborts, the client closes, or the method rules out a retry.
 * Unlike `lead` with `restart`, it never rejects, and also campaigns again after `term.resign`.
 */
export async function campaign(
  client: Client,
  job: Job & { readonly decorator: '@LeaderOnly' },
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  const { clock } = client;
  const sleep = (ms: number, until: AbortSignal): Promise<void> => pause(clock, ms, until).catch(() => undefined);
  const isOver = (): boolean => signal.aborted || client.state === 'closed';
  const idle = async (term: Term): Promise<void> => {
    const hasStopped = stopWatching(logger, term, `@LeaderOnly ${job.method}`);
    // The watchdog of another copy of this package cannot be stopped, so it gets reports of progress instead.
    const progressTimeout = hasStopped ? Infinity : (job.options.progressTimeout ?? Infinity);
    while (!term.stopSignal.aborted && term.state !== 'released') {
      if (progressTimeout < Infinity) reportProgress(term);
      await sleep(Math.min(RESIGNED_CHECK_MS, progressTimeout / 2), term.stopSignal);
    }
  };
  /** The error of the method in the latest term, unless the end of that term may have caused it. */
  let failure: unknown;
  const serve = async (term: Term): Promise<void> => {
    try {
      if (!term.stopSignal.aborted) await job.call(term);
      // The method may have started work that runs in the background, so the term continues.
      if (!term.stopSignal.aborted) await idle(term);
    } catch (error) {
      if (!isAbortError(error, term.stopSignal)) {
        if (!term.stopSignal.aborted) failure = error;
        const staysCandidate = !isOver() && !term.isStopped;
        term.recordError(error, staysCandidate);
        logger.error(`@LeaderOnly ${job.method} failed: ${messageOf(error)}`, error);
        if (staysCandidate) term.abortAfterError();
      }
    }
  };
  let serving = Promise.resolve();
  const backoff = new RestartBackoff();
  const onElected = (term: Term): Promise<void> => {
    const electedAt = clock.now();
    serving = serve(term).then(() => backoff.ranFor(clock.now() - electedAt));
    return serving;
  };
  while (!isOver()) {
    failure = undefined;
    try {
      await client.election(job.name).lead(onElected, { ...job.options, signal });
    } catch (error) {
      if (!isOver()) logger.error(`@LeaderOnly ${job.method} will campaign again: ${messageOf(error)}`, error);
    }
    // After TERM_OVERRUN the method is still running, and must not be called a second time meanwhile.
    await serving;
    const ms = backoff.nextMs(failure);
    if (ms === Infinity) return;
    if (!isOver()) await sleep(ms, signal);
  }
}
