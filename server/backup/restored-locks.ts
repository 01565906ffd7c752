/** Converts the holders and waiters in a backup to those of the restored cluster. */
import {
  type ExpiringEntry,
  type GrantEntry,
  isAttached,
  isExpiring,
  isHeld,
  withLostExtensions,
} from '../state/model/grant-entry.ts';
import type { RestoredIds } from '../storage/etcd-snapshot/restored-state.ts';

/**
 * Keeps an acquire request that holds its lock under an existing lease or for a duration, or that still blocks the lock
 * during its lock-delay. Returns undefined for any other, so the clients of waiting requests must retry.
 */
export function restoreGrant(entry: GrantEntry, { leases, userIds }: RestoredIds): GrantEntry | undefined {
  if (entry.token === 0 || (isAttached(entry) && !leases.has(entry.lease))) return undefined;
  // Without its owner ID, a new request by the former holder is queued instead of rejected as a self-deadlock. The lock
  // stays held until its lease ends.
  if (!isExpiring(entry)) return { ...entry, owner: '' };
  // The ID of a deleted user could now belong to another user.
  const account = typeof entry.account === 'string' ? entry.account : (userIds.get(entry.account) ?? '');
  const holder: ExpiringEntry = { ...entry, account };
  // The duration starts again, because the lock may have been extended after the backup.
  return isHeld(holder) ? withLostExtensions(holder) : holder;
}
