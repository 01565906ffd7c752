/** Ends the refusal of a feature's first use while a member is down. The same request can succeed when that member is back. */
export const ABSENT_MEMBER = 'is not connected: start or remove that member';
