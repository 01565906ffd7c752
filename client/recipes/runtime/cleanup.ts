/** Removes abandoned locks and keys from a lease. They would not expire, because other work may renew the lease forever. */
import type { Lease } from '../../api/lease.ts';
import { pause } from '../../calls/waiting.ts';
import { optionalPauseMs } from '../../core/backoff.ts';
import { isQuorateError, messageOf } from '../../core/quorate-error.ts';
import { type Logger, warnEveryMinute } from '../../lib/logger.ts';
import type { RetryDeps } from './retry.ts';

export interface CleanupDeps extends RetryDeps {
  readonly logger?: Pick<Logger, 'warn'>;
}

/**
 * Calls the idempotent `remove`, ends `use`, and resolves with whether that call has succeeded. A failure retires the lease, which is
 * revoked when its last user ends. Until then, `remove` is retried in the background.
 */
export async function cleanUp(
  deps: CleanupDeps,
  use: { readonly lease: Lease; end(isClean: boolean): void },
  remove: () => Promise<unknown>,
): Promise<boolean> {
  try {
    await remove();
    use.end(true);
    return true;
  } catch {
    use.end(false);
    void retryCleanup(deps, use.lease, remove);
    return false;
  }
}

/**
 * Repeats a failed `remove` until it succeeds, the lease ends or the client closes. Never rejects. It retries permanent
 * errors too, because an operator can restore a permission or clear an alarm. The backoff grows to half the TTL.
 */
export async function retryCleanup(deps: CleanupDeps, lease: Lease, remove: () => Promise<unknown>): Promise<void> {
  const { clock, random, logger } = deps;
  for (let failures = 1; lease.state !== 'lost'; failures += 1) {
    const halfMs = Math.ceil(Math.min(optionalPauseMs(failures), lease.ttlMs / 2) / 2);
    try {
      await pause(clock, halfMs + random.below(halfMs), lease.signal);
      await remove();
      return;
    } catch (error) {
      if (lease.signal.aborted || isQuorateError(error, 'CLOSED')) return;
      if (logger !== undefined)
        warnEveryMinute(logger, clock.now(), 'cannot release a lock or key, and keeps trying', messageOf(error));
    }
  }
}
