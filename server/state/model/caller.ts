/**
 * Who asks, as it stands in the log: one of the two below, or the login of a user. A user gets a new login with each password,
 * so nothing that was begun under the old one goes on.
 */
export type Caller = number;

/** Has not said who it is. While users do not count, everybody is that. */
export const NOBODY: Caller = 0;
/** A member of the cluster, on its own account. */
export const MEMBER: Caller = 1;
/** Numbers up to here are no users. */
export const LAST_RESERVED = 1;
