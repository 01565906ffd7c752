/** Releases acquire attempts, whether they hold a grant or wait for one. */
import type { Caller, CallOptions } from '../calls/caller.js';
import { QuorateError } from '../core/quorate-error.js';
import { grantRelease } from '../wire/grant-wire.js';
import type { LeaseUse } from './lease-pool.js';
import { underLease } from './under-lease.js';
import { type RetryPorts, withRetries } from './retry.js';

export interface ReleasePorts extends RetryPorts {
  readonly caller: Caller;
}

/**
 * Releases an attempt, retrying until the cluster responds. Returns false if the attempt no longer existed. Rejects
 * with LEASE_LOST if the lease ends first. `to` names a waiting attempt that gets the grant next.
 */
export function release(
  ports: ReleasePorts,
  attempt: string,
  { lease }: LeaseUse,
  options: CallOptions = {},
  to = '',
): Promise<boolean> {
  return underLease(lease, options.signal, (signal) =>
    withRetries(ports, { ...options, signal, retriesWhenBusy: true }, async (callOptions, isInDoubt) => {
      if (lease.state === 'lost') throw new QuorateError('LEASE_LOST', { detail: `lease ${lease.id} has ended` });
      // If an earlier try had an unknown outcome, assume that it was the one that removed the attempt.
      return (await ports.caller.call(grantRelease(attempt, to), callOptions)) || isInDoubt;
    }),
  );
}

/**
 * Releases an abandoned attempt, and retires its lease if that fails. Never rejects. Waiting for the lease to expire is
 * not enough, because other grants of this client may keep it alive forever. Session order guarantees that the acquire
 * request cannot be applied after this release.
 */
export async function releaseAbandoned(ports: ReleasePorts, attempt: string, use: LeaseUse): Promise<void> {
  const isGone = await release(ports, attempt, use).then(
    () => true,
    () => false,
  );
  use.end(isGone);
}
