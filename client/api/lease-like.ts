/** A lease argument: a {@link Lease} of this client, or the ID of any lease. */
import type { LeaseId } from '../core/ids.js';

export type LeaseLike = LeaseId | { readonly id: LeaseId; assertAlive(): void };

/** Returns the ID of a lease argument. Throws LEASE_LOST or LEASE_AT_RISK if the lease may have expired. */
export function leaseIdOf(lease: LeaseLike | undefined): LeaseId | undefined {
  if (typeof lease !== 'object') return lease;
  lease.assertAlive();
  return lease.id;
}
