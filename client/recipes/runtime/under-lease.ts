/** Runs work that is valid only while a lease is alive. */
import type { Lease } from '../../api/lease.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { retryLoop } from '../../calls/retry-loop.ts';
import type { FailureSource } from '../../calls/timeout-errors.ts';
import { withLinkedSignal } from '../../calls/waiting.ts';
import type { LeaseTerms } from '../../core/lease-terms.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { LeasePool, LeaseUse, TakeOptions } from './lease-pool.ts';
import type { RetryDeps } from './retry.ts';

/**
 * Runs `work` with a signal that aborts when `signal` does or the lease ends. A lease's end throws LEASE_LOST. A caller
 * that already has such a signal passes it as `either`.
 */
export async function underLease<Result>(
  { signal: ending }: Pick<Lease, 'signal'>,
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<Result>,
  either = signal === undefined ? ending : undefined,
): Promise<Result> {
  try {
    return await (either === undefined ? withLinkedSignal([signal, ending], work) : work(either));
  } catch (error) {
    if (ending.aborted && signal?.aborted !== true) throw ending.reason;
    throw error;
  }
}

/** Implements `whenHeld` for a lock, job or partition on `lease`. `ended` aborts when `owner` is lost or released. */
export function whenConfirmed(
  lease: Lease,
  owner: { assertHeld(): void },
  options: CallOptions,
  ended: AbortSignal,
): Promise<void> {
  return withLinkedSignal([options?.signal, ended], (signal) =>
    lease.whenDecided({ ...options, signal }, () => owner.assertHeld()),
  ).catch((error: unknown) => {
    if (ended.aborted) owner.assertHeld();
    throw error;
  });
}

/** Waits until `lease` is held or lost, or `signal` aborts. Never rejects. */
export function outlastGrace(lease: Lease, signal: AbortSignal): Promise<void> {
  return lease.whenDecided({ signal }).catch(() => undefined);
}

export interface SharedLeaseDeps extends RetryDeps, FailureSource {
  readonly pool: LeasePool;
}

export interface SharedLeaseOptions extends CallOptions, TakeOptions {
  readonly terms: LeaseTerms;
}

/**
 * Runs `work` with a lease from the pool. If the lease is lost, as in an outage longer than its TTL, runs `work` again
 * with a new one. Rejects with DEADLINE_EXCEEDED after `timeout`. `work`, or the object that it returns, must call
 * `use.end`.
 */
export function underSharedLease<Result>(
  deps: SharedLeaseDeps,
  options: SharedLeaseOptions,
  work: (use: LeaseUse, deadlineAt: number) => Promise<Result>,
): Promise<Result> {
  const { terms, timeout, signal } = options;
  return retryLoop(deps, { timeout, signal, retryIf: isLoss }, async (deadlineAt) =>
    work(await deps.pool.take(terms, deadlineAt - deps.clock.now(), signal, options), deadlineAt),
  );
}

/** Returns whether a lease or a lock under it is lost, or may have expired while the machine was suspended. */
export function isLoss(error: unknown): boolean {
  return (['LEASE_LOST', 'LEASE_AT_RISK', 'GRANT_LOST'] as const).some((code) => isQuorateError(error, code));
}
