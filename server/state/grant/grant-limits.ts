/** Limits on locks, semaphores and elections. Apply enforces them, so all members and releases must agree on them. */

/** Maximum number of lock names that have a holder or waiter at the same time. */
export const GRANT_NAMES_MAX = 100_000;
export const GRANT_NAME_BYTES_MAX = 1_024;
/** Maximum number of lock names that one request acquires atomically. */
export const NAMES_PER_ENTRY_MAX = 128;
/** The same limit below feature level 7. A larger request counts as one holder or waiter of its lease per 16 names. */
export const NAMES_PER_SMALL_ENTRY_MAX = 16;
/** Maximum number of holders plus waiters of one lock name. */
export const ENTRIES_PER_NAME_MAX = 10_000;
/** Maximum number of holders plus waiters on one lease, because a single log entry removes them all when it ends. */
export const ENTRIES_PER_LEASE_MAX = 1_000;
export const ATTEMPT_LENGTH_MAX = 64;
export const OWNER_LENGTH_MAX = 128;
/** Size limit of an acquire request's `metadata`, and separately of its `value`. */
export const GRANT_METADATA_BYTES_MAX = 4_096;
export const GRANT_CAPACITY_MAX = 1_024;
/**
 * Maximum fencing tokens that one acquire reserves. A client that reuses a lock without releasing it needs a new token
 * for each use. Even at 10,000 such acquires per second, tokens stay below 2^53 for a century.
 */
export const TOKENS_PER_GRANT_MAX = 256;
/** Priorities range from minus this value to plus this value. */
export const GRANT_PRIORITY_MAX = 1_000_000;
/** Maximum time for which a lock stays blocked after its holder loses it: one hour on the replicated clock. */
export const LOCK_DELAY_MS_MAX = 3_600_000;
/**
 * Maximum number of holders plus waiters of expiring locks, each counted once per lock name. No lease removes these
 * holders, so they may take only half of the lock names. Before it proposes a request, a member counts their lock-delays too.
 */
export const EXPIRING_LOCKS_MAX = GRANT_NAMES_MAX / 2;
/** One command stops to end expired locks when it has freed this many lock names. The next command continues. */
export const EXPIRE_NAMES_TARGET = 1_000;
