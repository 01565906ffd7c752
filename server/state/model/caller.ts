/**
 * The originator of a request, as recorded in the log: NOBODY, MEMBER or a user's `login` number. A password change
 * assigns a new login, so requests and streams started under the old password fail.
 */
export type Caller = number;

/** An unauthenticated client. While authentication is disabled, every client is NOBODY. */
export const NOBODY: Caller = 0;
/** A cluster member acting on its own behalf. */
export const MEMBER: Caller = 1;
/** The highest reserved `Caller` value (MEMBER). User IDs and login numbers start above it. */
export const LAST_RESERVED = 1;
