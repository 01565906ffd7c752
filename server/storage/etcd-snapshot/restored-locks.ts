/** Converts the holders and waiters in a backup to those of the restored cluster. */
import {
  type ExpiringEntry,
  type GrantEntry,
  isAttached,
  isExpiring,
  isHeld,
  withDuration,
} from '../../state/model/grant-entry.js';

/**
 * Returns whether to restore an acquire request: true if it holds its lock under an existing lease or for a duration, or
 * still blocks the lock during its lock-delay. Waiting requests are dropped, so their clients must retry.
 */
export function shouldRestore(entry: GrantEntry, leases: ReadonlySet<bigint>): boolean {
  return entry.token > 0 && (!isAttached(entry) || leases.has(entry.lease));
}

/** Returns a holder as the restored cluster stores it. `userIds` has the new ID of each user by its former one. */
export function restoredHolder(entry: GrantEntry, userIds: ReadonlyMap<number, number>): GrantEntry {
  // Without its owner ID, a new request by the former holder is queued instead of rejected as a self-deadlock. The lock
  // stays held until its lease ends.
  if (!isExpiring(entry)) return { ...entry, owner: '' };
  // The ID of a deleted user could now belong to another user.
  const account = typeof entry.account === 'string' ? entry.account : (userIds.get(entry.account) ?? '');
  const holder: ExpiringEntry = { ...entry, account };
  // The duration starts again, because the lock may have been extended after the backup.
  return isHeld(holder) ? withDuration(holder, holder.durationMs) : holder;
}
