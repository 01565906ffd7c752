/** Grants a lease on the client's behalf when a Lock or Election request does not name one. */
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RequestOptions } from '../../member/member.ts';
import { callerIn } from '../../member/concurrency/key-queue.ts';
import type { LeaseMember } from '../../member/lease-member.ts';

export type OwnLeases = Pick<LeaseMember, 'grant' | 'revoke'>;

/**
 * TTL of the lease granted for a lock request that has none, as in etcd. Only the client can renew it, after reading
 * its ID from the lock's key.
 */
const ownLeaseSeconds = 60n;

/** Runs `work` with `lease`. If `lease` is 0n, grants a new lease first, and revokes it if `work` fails. */
export async function withLease<T>(
  leases: OwnLeases,
  lease: bigint,
  options: RequestOptions,
  work: (lease: bigint) => Promise<T>,
): Promise<T> {
  if (lease !== 0n) return work(lease);
  const caller = callerIn(options);
  const { id } = await leases.grant({ id: 0n, ttl: ownLeaseSeconds }, caller);
  try {
    return await work(id);
  } catch (error) {
    leases.revoke(id, caller).catch((failure: unknown) => {
      // If the revoke fails, the lease expires by itself.
      if (!(failure instanceof QuorateError)) throw failure;
    });
    throw error;
  }
}
