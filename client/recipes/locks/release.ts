/** Releases acquire requests, whether they hold a lock or still wait for it. */
import type { Lease } from '../../api/lease.ts';
import type { Caller, CallOptions } from '../../calls/caller.ts';
import { wrongType } from '../../core/argument-types.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { grantRelease, type ReleaseFlags } from '../../wire/grant-wire.ts';
import { cleanUp } from '../runtime/cleanup.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import { underLease } from '../runtime/under-lease.ts';
import { isUnavailableOrBusy, type RetryDeps, withRetries } from '../runtime/retry.ts';

export interface ReleaseDeps extends RetryDeps {
  readonly caller: Caller;
}

/** The use of a lease by one acquire request, which is listed in `lease.locks` until the use ends. */
export class LockLeaseUse implements LeaseUse {
  readonly lease: Lease;
  readonly #use: LeaseUse;
  readonly #attempt: string;

  constructor(use: LeaseUse, attempt: string) {
    if (use.lease?.locks === undefined) throw wrongType('lease must be the result of client.lease.grant', use.lease);
    this.lease = use.lease;
    this.#use = use;
    this.#attempt = attempt;
    this.lease.locks.add(attempt);
  }

  get isRetired(): boolean {
    return this.#use.isRetired;
  }

  end(isClean: boolean): void {
    this.lease.locks.delete(this.#attempt);
    this.#use.end(isClean);
  }
}

/**
 * Releases the acquire request with the ID `attempt`, retrying until the cluster responds. Returns false if it no
 * longer existed. Rejects with LEASE_LOST if the lease ends first. `to` is the ID of a waiter that gets the lock next.
 */
export function release(
  deps: ReleaseDeps,
  attempt: string,
  { lease }: LeaseUse,
  options: CallOptions = {},
  to = '',
  flags?: ReleaseFlags,
): Promise<boolean> {
  return underLease(lease, options.signal, (signal) =>
    withRetries(deps, { ...options, signal, retryIf: isUnavailableOrBusy }, async (callOptions, isInDoubt) => {
      // Only under a confirmed lease does a missing request show that an earlier release has removed it.
      if (lease.isInGrace && !isInDoubt)
        await lease.whenDecided({ ...callOptions, timeout: Math.max(1, callOptions.timeout ?? Infinity) });
      if (lease.state === 'lost') throw new QuorateError('LEASE_LOST', { detail: `lease ${lease.id} has ended` });
      // If an earlier release request had an unknown outcome and this retry finds nothing to release, assume that the
      // earlier request released the lock.
      return (await deps.caller.call(grantRelease(attempt, to, flags), callOptions)) || isInDoubt;
    }),
  );
}

/**
 * Releases an abandoned acquire request through `cleanUp`, and never rejects. A session applies writes in order, so the
 * acquire request cannot be applied after this release.
 */
export function releaseAbandoned(
  deps: ReleaseDeps,
  attempt: string,
  use: LeaseUse,
  flags?: ReleaseFlags,
): Promise<boolean> {
  return cleanUp(deps, use, () => release(deps, attempt, use, {}, '', flags));
}

/**
 * Waits for the release of an earlier call, even if that call gives up, as after its own timeout. `abandoned` then returns the
 * result of `releaseAbandoned`, or undefined if the request is gone already. Resolves with false if the lease ends first.
 */
export async function resumeRelease(
  { deps, attempt, use }: { readonly deps: ReleaseDeps; readonly attempt: string; readonly use: LeaseUse },
  earlier: Promise<boolean>,
  abandoned: () => Promise<boolean> | undefined,
): Promise<boolean> {
  try {
    return await earlier;
  } catch (error) {
    // A refused handover leaves the lock held.
    if (isQuorateError(error, 'GRANT_NOT_FOUND')) throw error;
  }
  try {
    if ((await abandoned()) === false) await release(deps, attempt, use);
    return true;
  } catch (error) {
    if (isQuorateError(error, 'LEASE_LOST')) return false;
    throw error;
  }
}
