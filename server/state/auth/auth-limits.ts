/** Limits on users and roles. Apply enforces them, so they must be equal on all members and in all releases. */

export const USERS_MAX = 100_000;
export const ROLES_MAX = 100_000;
export const ROLES_PER_USER_MAX = 1_000;
export const PERMISSIONS_PER_ROLE_MAX = 10_000;
/** Maximum length of a user or role name, in characters. */
export const NAME_LENGTH_MAX = 1_024;
/** Maximum size of the key, and of the range end, of a permission. */
export const PERMISSION_KEY_BYTES_MAX = 64 * 1_024;
