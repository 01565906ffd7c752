/** Limits of the values that a member sends with a grant. */

/** The most keys that one acquire request reads. The SDK's own read is a transaction, which takes as many by default. */
export const GRANT_READ_KEYS_MAX = 128;
/** The most bytes of keys and values in a grant. The client reads larger values with a request of its own. */
export const GRANT_VALUES_BYTES_MAX = 64 * 1024;
