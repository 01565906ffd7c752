/** Limits on sessions. Apply enforces them, so they must be equal on all members and in all releases. */

export const SESSIONS_MAX = 65_536;
export const CLIENT_NAME_LENGTH_MAX = 128;
/**
 * A client closes its session by acknowledging this sequence number. The cluster then drops the session's cached
 * replies and rejects its later writes.
 */
export const SETTLED_WHEN_CLOSED = Number.MAX_SAFE_INTEGER;
/**
 * From this feature level on, a closed session is deleted at once. Its ID is never reused, so a late write is still
 * rejected. Below this level, the session's record stays until it expires.
 */
export const FREED_ON_CLOSE_LEVEL = 6;
/** The maximum TTL of a client session: one day. */
export const SESSION_TTL_MS_MAX = 86_400_000;

/** Maximum number and bytes of a session's unacknowledged replies. At either limit, its writes are rejected. */
export const WINDOW_REPLIES = 1_024;
export const WINDOW_BYTES = 1024 * 1024;
/** The largest write reply that a session caches for retries. With a larger one, a retry gets REPLY_TOO_LARGE. */
export const REPLY_BYTES_MAX = 256 * 1024;
/** Maximum size of the stored replies of all sessions together. */
export const REPLIES_BYTES_MAX = 256 * 1024 * 1024;

/** The leader's regular interval for advancing the replicated clock, and the most that one command can advance it. */
export const CLUSTER_TIME_PERIOD_MS = 10_000;
/**
 * Limits the stored records that one command deletes when it expires sessions. The first session is always expired,
 * even if it alone has more records.
 */
export const EXPIRE_RECORDS_TARGET = 8_192;
