/** The parameters `ttl` and `lease` of the REST requests that write a key. */
import { LeaseDefinition, LeaseGrantRequest, LeaseRevokeRequest } from '../../../proto/gen/etcd/lease.ts';
import { CallFailed, type Calls } from './calls.ts';
import { BadRequest, type Target } from './target.ts';

const { leaseGrant, leaseRevoke } = LeaseDefinition.methods;
/** The maximum `ttl` in seconds, which is the maximum TTL of a lease. */
const TTL_S_MAX = 9_000_000_000;

/** Returns the `ttl` in seconds, if any. Throws BadRequest if it is invalid or comes with a `lease`. */
export function ttlOf(target: Target): number | undefined {
  const ttl = target.integer('ttl', 1, TTL_S_MAX);
  if (ttl !== undefined && target.lease() !== undefined) throw new BadRequest('a key has a ttl or a lease, not both');
  return ttl;
}

/** Calls `write` with the given lease, a new one for `ttl`, or 0n. `write` returns false if it did not use the lease. */
export async function withLease(
  target: Target,
  calls: Calls,
  write: (lease: bigint) => Promise<boolean>,
): Promise<void> {
  const ttl = ttlOf(target);
  if (ttl === undefined) {
    await write(target.lease() ?? 0n);
    return;
  }
  const { ID } = await calls.unary(LeaseDefinition, leaseGrant, LeaseGrantRequest.create({ TTL: BigInt(ttl) }));
  let isNeeded = true;
  try {
    isNeeded = await write(ID);
  } catch (error) {
    isNeeded = !(error instanceof CallFailed && error.isRefusal);
    throw error;
  } finally {
    // A failure is ignored, because the lease expires by itself.
    if (!isNeeded) calls.unary(LeaseDefinition, leaseRevoke, LeaseRevokeRequest.create({ ID })).catch(() => undefined);
  }
}
