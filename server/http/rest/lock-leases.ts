/** Renews and revokes the leases of a REST lock until the client has received the lock. */
import type { Clock, Timer } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { LeaseMember } from '../../member/lease-member.ts';
import { AS_MEMBER } from '../../member/member.ts';

/**
 * Renewals per TTL while an HTTP client waits for a lock. The member renews the lease, because the client learns the
 * lease ID only from the response.
 */
const RENEWALS = 3;
/** The delay before a failed revoke or release is retried. Both fail while there is no leader. */
export const RETRY_MS = 1_000;

/**
 * Renews and revokes the leases of REST locks with the member's own permissions, not the client's. The client's auth
 * token may expire while it waits for the lock, and its lease must be revoked even after it has lost its permissions or
 * the member has stopped serving clients.
 */
export type OwnLeases = Pick<LeaseMember, 'keepAlive' | 'revoke'>;

/** Retries a revoke until the lease is gone or the member stops. Expiry is not enough: a new leader restarts the TTL. */
export async function revokeWithRetry(leases: OwnLeases, clock: Clock, id: bigint): Promise<void> {
  const isOver = await leases.revoke(id, AS_MEMBER).then(
    () => true,
    (error: unknown) => {
      if (!(error instanceof QuorateError)) throw error;
      return error.code === 'LEASE_NOT_FOUND' || error.code === 'STOPPED';
    },
  );
  if (!isOver) clock.setTimer(() => void revokeWithRetry(leases, clock, id), RETRY_MS);
}

/** Renews a lease until the returned function is called. It continues after errors: a leader may be missing briefly. */
export function keepRenewing(leases: OwnLeases, clock: Clock, lease: bigint, ttl: number): () => void {
  const intervalMs = (ttl * 1_000) / RENEWALS;
  let timer: Timer | undefined;
  let isOver = false;
  const later = (): void => {
    if (!isOver) timer = clock.setTimer(() => void leases.keepAlive(lease, AS_MEMBER).then(later, later), intervalMs);
  };
  later();
  return () => {
    isOver = true;
    timer?.cancel();
  };
}
