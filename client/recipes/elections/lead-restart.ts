/** The option `restart` of `election.lead`. */
import { pause, waitAtMost, withLinkedSignal } from '../../calls/waiting.ts';
import { messageOf } from '../../core/quorate-error.ts';
import { reportCaught } from '../../lib/callback-observer.ts';
import { RestartBackoff } from '../supervision/restart-backoff.ts';
import { isAlarm } from '../workers/worker.ts';
import type { GrantDeps } from '../locks/acquire.ts';

interface Failure {
  readonly error: unknown;
  /** The length of the term. Undefined if the campaign has failed. */
  readonly ledMs: number | undefined;
  /** The callback, if it still runs. */
  readonly overrun: Promise<unknown> | undefined;
}

/** Returns a function that waits until the next campaign is due, or rejects with the error if `lead` must end. */
export function restartPolicy(
  deps: GrantDeps,
  name: Buffer,
  { restart, signal }: { readonly restart?: boolean | undefined; readonly signal?: AbortSignal | undefined },
): (failure: Failure) => Promise<void> {
  const { clock, logger, tasks } = deps;
  const backoff = new RestartBackoff();
  return async ({ error, ledMs, overrun }) => {
    const isStopped = signal?.aborted === true || tasks.stopSignal.aborted;
    if (restart !== true || isStopped) throw error;
    const hasLed = ledMs !== undefined;
    if (!hasLed && !isAlarm(error)) throw error;
    if (hasLed) backoff.ranFor(ledMs);
    const ms = backoff.nextMs(error);
    if (ms === Infinity) throw error;
    const source = `the leader of ${JSON.stringify(String(name))}`;
    if (hasLed) reportCaught(logger, source, error);
    const when = overrun === undefined ? `after a backoff of ${ms} ms` : 'only after its callback has ended';
    logger.error(`${source} failed, and campaigns again ${when}: ${messageOf(error)}`, error);
    // After a stop, the next campaign rejects with the usual error.
    await withLinkedSignal([signal, tasks.stopSignal], async (stop) => {
      if (overrun !== undefined) await waitAtMost(clock, Infinity, overrun, stop);
      await pause(clock, ms, stop).catch(() => undefined);
    });
  };
}
