/** Limits on grants. Apply enforces them, so they must be equal on all members and in all releases. */

/** Maximum number of lock names that have a holder or waiter at the same time. */
export const GRANT_NAMES_MAX = 100_000;
export const GRANT_NAME_BYTES_MAX = 1_024;
/** Maximum number of lock names that one request acquires atomically. */
export const NAMES_PER_ENTRY_MAX = 16;
/** Maximum number of holders plus waiters of one lock name. */
export const ENTRIES_PER_NAME_MAX = 10_000;
/** Maximum number of holders plus waiters on one lease, because a single log entry removes them all when it ends. */
export const ENTRIES_PER_LEASE_MAX = 1_000;
export const ATTEMPT_LENGTH_MAX = 64;
export const OWNER_LENGTH_MAX = 128;
/** Applies separately to the `metadata` and the `value` of a grant. */
export const GRANT_METADATA_BYTES_MAX = 4_096;
export const GRANT_CAPACITY_MAX = 1_024;
/** Maximum fencing tokens reserved by one grant. At 10,000 grants per second, safe integers then last a century. */
export const TOKENS_PER_GRANT_MAX = 256;
/** Priorities range from minus this value to plus this value. */
export const GRANT_PRIORITY_MAX = 1_000_000;
/** One hour of cluster time. */
export const LOCK_DELAY_MS_MAX = 3_600_000;
