/** Work that counts only as long as a lease lives. */
import type { Lease } from '../api/lease.js';
import { pause } from '../api/pause.js';
import type { CallOptions } from '../calls/caller.js';
import { withLinkedSignal } from '../calls/linked-signal.js';
import { backoffMs } from '../core/backoff.js';
import { deadlineAfter } from '../core/numbers.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import type { LeasePool, LeaseUse } from './lease-pool.js';
import type { AskPorts } from './retry.js';

/** Rejects with LEASE_LOST as soon as the lease is over. The signal that `work` is given is aborted then, or with `signal`. */
export async function underLease<Result>(
  { signal: ending }: Pick<Lease, 'signal'>,
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  try {
    return await withLinkedSignal([signal, ending], work);
  } catch (error) {
    if (ending.aborted && signal?.aborted !== true) throw ending.reason;
    throw error;
  }
}

export interface SharedLeasePorts extends AskPorts {
  readonly pool: LeasePool;
}

export interface SharedLeaseOptions extends CallOptions {
  readonly ttl: number;
}

/**
 * Does `work` under a lease that the client shares. While the cluster is away for longer than a lease lives, the lease is lost:
 * then all is done anew under another one, until `timeout` is over: then it rejects with DEADLINE_EXCEEDED. `work` ends its use
 * of the lease, unless it returns something that does.
 */
export async function underSharedLease<Result>(
  { pool, clock, random }: SharedLeasePorts,
  { ttl, timeout = Infinity, signal }: SharedLeaseOptions,
  work: (use: LeaseUse, deadlineAt: number) => Promise<Result>,
): Promise<Result> {
  const deadlineAt = deadlineAfter(clock.now(), timeout);
  for (let losses = 1; ; losses += 1) {
    try {
      return await work(await pool.take(ttl, deadlineAt - clock.now(), signal), deadlineAt);
    } catch (error) {
      if (!isLoss(error)) throw error;
      const pauseMs = backoffMs(losses, random);
      if (clock.now() + pauseMs >= deadlineAt) {
        throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true, cause: error });
      }
      await pause(clock, pauseMs, signal);
    }
  }
}

/** Of the lease, or of what hangs on it. */
export function isLoss(error: unknown): boolean {
  return (['LEASE_LOST', 'LEASE_AT_RISK', 'GRANT_LOST'] as const).some((code) => isQuorateError(error, code));
}
