/** Records work whose callback has returned as its owner, even if an outage then ends the lease. */
import type { Lease } from '../../api/lease.ts';
import type { Ownership } from '../../api/txn.ts';

/**
 * Calls `record`, and `recordLate` if that fails after an outage has ended `lease`. The revocation of the lease waits for
 * both. The cluster must reject the write of `recordLate` if another process has taken the work.
 */
export async function recordFinished<Result>(
  lease: Lease,
  record: () => Promise<Result>,
  recordLate?: () => Promise<Result>,
): Promise<Result> {
  const wasOwner = lease.state !== 'lost';
  const allowRevocation = lease.postponeRevocation();
  try {
    return await record();
  } catch (error) {
    if (recordLate === undefined || !wasOwner || !lease.wasLostInOutage) throw error;
    return await recordLate();
  } finally {
    allowRevocation();
  }
}

/** Lets `txn.require` send the token of a lock that the client has given up, so that only the cluster checks it. */
export function checkedByCluster(owner: Ownership): Ownership {
  return { '~ownership': true, guards: owner.guards, assertHeld: () => undefined };
}
